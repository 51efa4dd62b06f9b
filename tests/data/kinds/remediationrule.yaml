base:
  apiVersion: zen.watcher.io/v1
  kind: RemediationRule
  metadata: { name: sample }
  spec:
    match: { ingestor: alerts }
    target: { apiVersion: apps/v1, kind: Deployment, name: { value: shop } }
    action: { restart: {} }

creates:
  - name: the base
  - name: 200 open remediations
    set: { spec: { maxOpen: 200 } }
  - name: 201 open remediations
    set: { spec: { maxOpen: 201 } }
    refused: spec.maxOpen
    says: less than or equal to 200
  # --- actions
  - name: no action
    set: { spec: { action: { restart: null } } }
    refused: spec.action
    says: exactly one action
  - name: two actions
    set: { spec: { action: { delete: {} } } }
    refused: spec.action
    says: exactly one action
  - name: a restart of a StatefulSet
    set: { spec: { target: { kind: StatefulSet } } }
  - name: a restart of a DaemonSet
    set: { spec: { target: { kind: DaemonSet } } }
  - name: a restart of a ReplicaSet
    set: { spec: { target: { kind: ReplicaSet } } }
    refused: spec.action
    says: restart is for a Deployment
  - name: a restart of a Deployment of another group
    set: { spec: { target: { apiVersion: example.com/v1 } } }
    refused: spec.action
    says: restart is for a Deployment
  - name: a patch
    set: { spec: { action: { restart: null, patch: "spec: { replicas: 5 }" } } }
  - name: a patch that is a word
    set: { spec: { action: { restart: null, patch: replicas } } }
    refused: spec.action.patch
    says: must be an object in YAML
  - name: a deletion
    set: { spec: { action: { restart: null, delete: {} } } }
  - name: a deletion that is verified
    set: { spec: { action: { restart: null, delete: {} }, verify: { expression: "true" } } }
    refused: spec.verify
    says: is not for delete
  # --- verify
  - name: a time to verify of 1s
    set: { spec: { verify: { expression: "true", within: 1s } } }
  - name: a time to verify of 1h
    set: { spec: { verify: { expression: "true", within: 1h } } }
  - name: a time to verify of 0s
    set: { spec: { verify: { expression: "true", within: 0s } } }
    refused: spec.verify.within
    says: must be at least 1s and at most 1h
  - name: a time to verify of 1h1s
    set: { spec: { verify: { expression: "true", within: 1h1s } } }
    refused: spec.verify.within
    says: must be at least 1s and at most 1h
  - name: a time to verify of 1d
    set: { spec: { verify: { expression: "true", within: 1d } } }
    refused: spec.verify.within
    says: must be at least 1s and at most 1h
  # --- targets
  - name: a ConfigMap
    set: { spec: { action: { restart: null, delete: {} }, target: { apiVersion: v1, kind: ConfigMap } } }
  - name: a Secret
    set: { spec: { action: { restart: null, delete: {} }, target: { apiVersion: v1, kind: Secret } } }
    refused: spec.target
    says: neither a Secret nor of a kind of zen.watcher.io
  - name: a Secret of another group
    set: { spec: { action: { restart: null, delete: {} }, target: { apiVersion: example.com/v1, kind: Secret } } }
  - name: an Ingestor
    set: { spec: { action: { restart: null, delete: {} }, target: { apiVersion: zen.watcher.io/v1, kind: Ingestor } } }
    refused: spec.target
    says: neither a Secret nor of a kind of zen.watcher.io
  - name: a name from an expression
    set: { spec: { target: { name: { value: null, expression: spec.resource.name } } } }
  - name: a name as a constant and an expression
    set: { spec: { target: { name: { expression: spec.resource.name } } } }
    refused: spec.target.name
    says: exactly one must be set
  - name: a name as neither
    set: { spec: { target: { name: { value: null } } } }
    refused: spec.target.name
    says: exactly one must be set
  - name: all namespaces, and one of the system
    set: { spec: { target: { allNamespaces: true, namespaces: [kube-system] } } }
  # --- run
  - name: a run
    set: { spec: { action: { restart: null, run: {} }, target: { apiVersion: batch/v1, kind: CronJob }, approval: Automatic } }
  - name: a run of a Job
    set: { spec: { action: { restart: null, run: {} }, target: { apiVersion: batch/v1, kind: Job }, approval: Automatic } }
    refused: spec.target
    says: run needs a CronJob
  - name: a run of a CronJob of another group
    set: { spec: { action: { restart: null, run: {} }, target: { apiVersion: example.com/v1, kind: CronJob }, approval: Automatic } }
    refused: spec.target
    says: run needs a CronJob
  - name: a run in other namespaces
    set: { spec: { action: { restart: null, run: {} }, target: { apiVersion: batch/v1, kind: CronJob, namespaces: [other] }, approval: Automatic } }
    refused: spec.target
    says: run needs a CronJob
  - name: a run in all namespaces
    set: { spec: { action: { restart: null, run: {} }, target: { apiVersion: batch/v1, kind: CronJob, allNamespaces: true }, approval: Automatic } }
    refused: spec.target
    says: run needs a CronJob
  - name: a run with the default approval
    set: { spec: { action: { restart: null, run: {} }, target: { apiVersion: batch/v1, kind: CronJob } } }
    refused: spec.approval
    says: must be Automatic for run
  - name: a run that is verified
    set: { spec: { action: { restart: null, run: {} }, target: { apiVersion: batch/v1, kind: CronJob }, approval: Automatic, verify: { expression: "true" } } }
    refused: spec.approval
    says: must be Automatic for run
  - name: variables
    set: { spec: { action: { restart: null, run: { env: { _a1: spec.source, B: spec.source } } }, target: { apiVersion: batch/v1, kind: CronJob }, approval: Automatic } }
  - name: a variable that begins with a digit
    set: { spec: { action: { restart: null, run: { env: { 1A: spec.source } } }, target: { apiVersion: batch/v1, kind: CronJob }, approval: Automatic } }
    refused: spec.action.run.env
    says: names must be letters
  - name: a variable that has a hyphen
    set: { spec: { action: { restart: null, run: { env: { A-B: spec.source } } }, target: { apiVersion: batch/v1, kind: CronJob }, approval: Automatic } }
    refused: spec.action.run.env
    says: names must be letters
  - name: a debounce with its defaults
    set: { spec: { action: { restart: null, run: { debounce: {} } }, target: { apiVersion: batch/v1, kind: CronJob }, approval: Automatic } }
  - name: a debounce with a key and a period of 1h
    set: { spec: { action: { restart: null, run: { debounce: { key: event.details.ref, period: 1h } } }, target: { apiVersion: batch/v1, kind: CronJob }, approval: Automatic } }
  - name: a debounce of 0s
    set: { spec: { action: { restart: null, run: { debounce: { period: 0s } } }, target: { apiVersion: batch/v1, kind: CronJob }, approval: Automatic } }
    refused: spec.action.run.debounce.period
    says: must be at least 1s and at most 1h
  - name: a debounce of 1h1s
    set: { spec: { action: { restart: null, run: { debounce: { period: 1h1s } } }, target: { apiVersion: batch/v1, kind: CronJob }, approval: Automatic } }
    refused: spec.action.run.debounce.period
    says: must be at least 1s and at most 1h
  - name: a run with a name of 63 characters
    set: { metadata: { name: "{n*63}" }, spec: { action: { restart: null, run: {} }, target: { apiVersion: batch/v1, kind: CronJob }, approval: Automatic } }
  - name: a run with a name of 64 characters
    set: { metadata: { name: "{n*64}" }, spec: { action: { restart: null, run: {} }, target: { apiVersion: batch/v1, kind: CronJob }, approval: Automatic } }
    refused: ""
    says: at most 63 characters
  - name: a restart with a name of 64 characters
    set: { metadata: { name: "{n*64}" } }

statuses:
  - name: the first owner
    from: { observedGeneration: 1 }
    to: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 } }
  - name: the same owner again
    from: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 } }
    to: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 }, observedGeneration: 1 }
  - name: the next owner
    from: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 } }
    to: { owner: { holder: "core-1#1", podUID: u1, epoch: 6 } }
  - name: an older epoch
    from: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 } }
    to: { owner: { holder: "core-0#1", podUID: u0, epoch: 4 } }
    refused: status.owner
    says: its epoch never falls
  - name: the same epoch of another owner
    from: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 } }
    to: { owner: { holder: "core-1#1", podUID: u1, epoch: 5 } }
    refused: status.owner
    says: at the same epoch the holder stays
  - name: no owner any more
    from: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 } }
    to: { observedGeneration: 1 }
    refused: status.owner
    says: never goes
  - name: no status any more
    from: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 } }
    to: null
    refused: status.owner
    says: never goes
