{{- $rules := .Values.monitoring.rules }}
{{- if include "zen-fabric.monitored" (list . $rules.enabled) }}
{{- $here := printf "namespace=%q" .Release.Namespace }}
{{- /* Alertmanager may sort alerts by their namespace, and a sum has none. */}}
{{- $about := printf "namespace: %q" .Release.Namespace }}
{{- /* A drill delays and holds its own events on purpose, and reports its failures itself. */}}
{{- $ingestors := printf `%s,ingestor!~"zen-fabric-drill(-sink)?"` $here }}
{{- $destinations := printf `%s,destination!="zen-fabric-drill"` $here }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "zen-fabric.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "monitoring" $rules.labels) | nindent 4 }}
spec:
  groups:
    - name: zen-fabric
      rules:
        - alert: ZenFabricNoLeader
          expr: (sum(zen_fabric_fleet_leader{ {{- $here -}} }) or vector(0)) < 1
          for: 1m
          labels: { severity: critical, {{ $about }} }
          annotations:
            summary: No core leads the fleet, so nobody takes over the work of one that ends.
            runbook_url: {{ $rules.runbookUrl }}#zenfabricnoleader
        - alert: ZenFabricNoGateway
          # A process is ready when all of its gates are open. Only gateways have the gate of this name.
          expr: |-
            (count(
              min by (pod) (zen_fabric_ready{ {{- $here -}} }) == 1
                and on (pod) zen_fabric_ready{ {{- $here -}} ,gate="gateway"}
            ) or vector(0)) < 1
          for: 2m
          labels: { severity: critical, {{ $about }} }
          annotations:
            summary: No gateway is ready, so senders get no answer.
            runbook_url: {{ $rules.runbookUrl }}#zenfabricnogateway
        - alert: ZenFabricGatewayNotReady
          # A Pod without a node is no target, so the rule lists those that must always run. Of further ones,
          # kube-state-metrics tells if the cluster has it.
          {{- $gateways := printf "%s-gateway" (include "zen-fabric.fullname" .) }}
          expr: |-
            (
              group by (pod) ({__name__=~"up|kube_pod_info",{{ $here }},pod=~"{{ $gateways }}-[0-9]+"})
              {{- range include "zen-fabric.fewestGateways" . | int | until }}
                or label_replace(vector(1), "pod", "{{ $gateways }}-{{ . }}", "", "")
              {{- end }}
            ) unless min by (pod) (zen_fabric_ready{ {{- $here -}} }) == 1
          for: 15m
          labels: { severity: warning, {{ $about }} }
          annotations:
            summary: "{{`{{ $labels.pod }} isn't ready, so fewer gateways run than are wanted, and node drains may wait.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricgatewaynotready
        - alert: ZenFabricEndpointClosed
          # Every core tells of all endpoints.
          expr: max by (exported_namespace, ingestor, reason) (zen_fabric_engine_closed_endpoint{ {{- $ingestors -}} }) > 0
          for: 2m
          labels: { severity: critical, {{ $about }} }
          annotations:
            summary: "{{`The endpoint of Ingestor {{ $labels.exported_namespace }}/{{ $labels.ingestor }} accepts no events: {{ $labels.reason }}.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricendpointclosed
        - alert: ZenFabricEndpointRefuses
          # A few more: single refused requests say little. Over an hour it also finds senders that seldom come.
          # Anybody can send refused requests, so this is a warning.
          expr: |-
            (
              sum by (exported_namespace, ingestor) (increase(zen_fabric_gateway_endpoint_rejected_total{ {{- $ingestors -}} }[5m]))
                > 5 + sum by (exported_namespace, ingestor) (increase(zen_fabric_gateway_endpoint_accepted_total{ {{- $here -}} }[5m]))
              or sum by (exported_namespace, ingestor) (increase(zen_fabric_gateway_endpoint_rejected_total{ {{- $ingestors -}} }[1h]))
                > 2 + sum by (exported_namespace, ingestor) (increase(zen_fabric_gateway_endpoint_accepted_total{ {{- $here -}} }[1h]))
            ) and sum by (exported_namespace, ingestor) (zen_fabric_gateway_endpoint_accepted_total{ {{- $here -}} }) > 0
          for: 1m
          labels: { severity: warning, {{ $about }} }
          annotations:
            summary: "{{`The endpoint of Ingestor {{ $labels.exported_namespace }}/{{ $labels.ingestor }} used to accept events, and refuses most requests.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricendpointrefuses
        - alert: ZenFabricBucketsWithoutOwner
          expr: sum(zen_fabric_fleet_buckets{ {{- $here -}} }) < 1024
          for: 5m
          labels: { severity: critical, {{ $about }} }
          annotations:
            summary: "{{`Only {{ $value }} of 1024 buckets have an owner; events of the others wait.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricbucketswithoutowner
        - alert: ZenFabricGateShut
          expr: zen_fabric_fleet_gate_open{ {{- $here -}} } == 0
          for: 2m
          labels: { severity: warning }
          annotations:
            summary: "{{`{{ $labels.pod }} writes nothing, because it can't confirm that it still owns its work.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricgateshut
        - alert: ZenFabricEventsLate
          expr: zen_fabric_engine_due_seconds{ {{- $here -}} } > 300
          for: 5m
          labels: { severity: warning }
          annotations:
            summary: "{{`Events have waited for {{ $labels.pod }} for {{ humanizeDuration $value }}, though nothing holds them but its load.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabriceventslate
        - alert: ZenFabricGatewayGone
          # Every core tells of the whole fleet, and a gateway counts as missing after 2 minutes.
          expr: max by (gateway) (zen_fabric_engine_missing_events{ {{- $here -}} }) > 0
          for: 8m
          labels: { severity: critical, {{ $about }} }
          annotations:
            summary: "{{`{{ $labels.gateway }} is gone, and {{ $value }} accepted events wait in its journal.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricgatewaygone
        - alert: ZenFabricObservationsAtLimit
          # Every core tells of the whole cluster. Expired Observations make room for moments.
          expr: |-
            max(max_over_time(zen_fabric_engine_observations{ {{- $here -}} }[10m]))
              >= max(zen_fabric_engine_observations_limit{ {{- $here -}} })
          for: 5m
          labels: { severity: warning, {{ $about }} }
          annotations:
            summary: "{{`The cluster has {{ $value }} Observations, which is the limit, so events of the largest namespaces wait.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricobservationsatlimit
        - alert: ZenFabricObservationsNearLimit
          # Below a fifth, a short flood would look like a day's growth.
          expr: |-
            predict_linear(max(zen_fabric_engine_observations{ {{- $here -}} })[6h:5m], 24 * 3600)
                > max(zen_fabric_engine_observations_limit{ {{- $here -}} })
              and max(zen_fabric_engine_observations{ {{- $here -}} }) > 0.2 * max(zen_fabric_engine_observations_limit{ {{- $here -}} })
          for: 30m
          labels: { severity: warning, {{ $about }} }
          annotations:
            summary: Within a day there will be as many Observations as the cluster may have, and then events wait.
            runbook_url: {{ $rules.runbookUrl }}#zenfabricobservationsnearlimit
        - alert: ZenFabricFindingsSkipped
          # Expired Observations make room for moments, and a core that takes over needs some to count.
          expr: |-
            max by (exported_namespace, ingestor) (max_over_time(zen_fabric_findings_skipped{ {{- $here -}} }[5m])) > 0
          labels: { severity: warning, {{ $about }} }
          annotations:
            summary: "{{`New findings of {{ $labels.exported_namespace }}/{{ $labels.ingestor }} get no Observations, because the cluster is near its limit.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricfindingsskipped
        - alert: ZenFabricJournalFilling
          # All journals of a gateway share one limit.
          expr: |-
            sum without (journal) (zen_fabric_journal_live_bytes{ {{- $here -}} })
              / max without (journal) (zen_fabric_journal_limit_bytes{ {{- $here -}} }) > 0.7
          for: 5m
          labels: { severity: warning }
          annotations:
            summary: "{{`The journal of {{ $labels.pod }} is more than 70 % full; when it is full, senders get 503.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricjournalfilling
        - alert: ZenFabricJournalUnavailable
          expr: min without (journal) (zen_fabric_journal_available{ {{- $here -}} }) == 0
          for: 1m
          labels: { severity: critical }
          annotations:
            summary: "{{`{{ $labels.pod }} can't write to its volume, and answers every event with 503.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricjournalunavailable
        - alert: ZenFabricStoreUnavailable
          expr: zen_fabric_store_available{ {{- $here -}} } == 0
          for: 1m
          labels: { severity: critical }
          annotations:
            summary: "{{`{{ $labels.pod }} can't put events into the store, so it keeps new ones in its local journal, or refuses them.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricstoreunavailable
        - alert: ZenFabricStoreLeft
          expr: max by (url) (zen_fabric_store_left{ {{- $here -}} }) > 0
          labels: { severity: critical, {{ $about }} }
          annotations:
            summary: "{{`Gateways run without the store {{ $labels.url }}, in which events may still wait.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricstoreleft
        - alert: ZenFabricJournalUnserved
          # For 3 of the last 5 minutes, since each new attempt to take the journal would restart a `for`. A gateway
          # that can't use the store doesn't know who serves what.
          expr: |-
            count_over_time(max(
              zen_fabric_store_journals{ {{- $here -}} ,state="Unserved"} > 0
                and on (pod) zen_fabric_store_available{ {{- $here -}} } == 1
            )[5m:30s]) >= 6
          labels: { severity: critical, {{ $about }} }
          annotations:
            summary: No gateway serves one of the journals in the store, so its events wait.
            runbook_url: {{ $rules.runbookUrl }}#zenfabricjournalunserved
        - alert: ZenFabricCacheSetAside
          expr: zen_fabric_store_caches_set_aside{ {{- $here -}} } > 0
          labels: { severity: critical }
          annotations:
            summary: "{{`The store's copy of a journal was damaged or older, so the volume of {{ $labels.pod }} may have the only copy of events.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabriccachesetaside
        {{- if .Values.gateway.autoscaling.enabled }}
        - alert: ZenFabricLocalEventsAtRisk
          # What could move has moved by then: ordered events and dead letters are left.
          expr: zen_fabric_store_local_waiting{ {{- $here -}} } > 0 and on (pod) zen_fabric_store_available{ {{- $here -}} } == 1
          for: 5m
          labels: { severity: warning }
          annotations:
            summary: "{{`{{ $labels.pod }} has events only on its volume, where a scale-down would strand them.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabriclocaleventsatrisk
        {{- end }}
        - alert: ZenFabricExternalStoreStopped
          expr: max by (name) (zen_fabric_external_store{ {{- $here -}} ,state="Stopped"}) == 1
          for: 5m
          labels: { severity: critical, {{ $about }} }
          annotations:
            summary: "{{`The gateways of {{ $labels.name }} have stopped, and events may wait in its store. zen-fabric recover moves them here.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricexternalstorestopped
        - alert: ZenFabricExternalStoreUnusable
          expr: max by (name) (zen_fabric_external_store{ {{- $here -}} ,state="Unusable"}) == 1
          for: 15m
          labels: { severity: warning, {{ $about }} }
          annotations:
            summary: "{{`Gateways can't use the store of {{ $labels.name }}, so they couldn't recover its events.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricexternalstoreunusable
        - alert: ZenFabricStoreProblem
          # A gateway that can't use the store at all has its own alert.
          expr: |-
            (zen_fabric_store_problems{ {{- $here -}} } > 0 and on (pod) zen_fabric_store_available{ {{- $here -}} } == 1)
              or increase(zen_fabric_store_objects_uploaded_again_total{ {{- $here -}} }[1h]) > 0
          for: 15m
          labels: { severity: warning }
          annotations:
            summary: "{{`{{ $labels.pod }} can write events, but the store refuses some requests or loses objects.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricstoreproblem
        - alert: ZenFabricStoreSlow
          # A healthy S3 takes up to 200 ms, and the bucket may be in another region.
          expr: histogram_quantile(0.5, sum by (pod, le) (rate(zen_fabric_store_commit_seconds_bucket{ {{- $here -}} }[5m]))) > 0.3
          for: 15m
          labels: { severity: warning, {{ $about }} }
          annotations:
            summary: "{{`Half of the writes of {{ $labels.pod }} to the store take over {{ humanizeDuration $value }}, and senders wait for them.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricstoreslow
        - alert: ZenFabricEventsDamaged
          # By the name of the Pod or of the stored journal, since a Pod that is replaced has new series: damage is
          # mostly found when a gateway starts, and would be no change in them.
          expr: >-
            {{ include "zen-fabric.risen" (printf `zen_fabric_events_ended{%s,end="damaged"}` $here) }}
            or {{ include "zen-fabric.risen" (printf `zen_fabric_forward_damaged{%s}` $here) }}
          labels: { severity: critical, {{ $about }} }
          annotations:
            summary: "{{`Accepted events could not be read back from the journal of {{ or $labels.journal $labels.pod }}.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabriceventsdamaged
        - alert: ZenFabricDeadLetters
          # Of forwarded events ZenFabricDestinationDeadLetters tells, unless the gateway has --hide-names.
          expr: >-
            max by (pod, journal) (label_replace(
              max_over_time(zen_fabric_journal_unhandled_dead_letters{ {{- $here -}} ,output="observations"}[5m]),
              "pod", "", "journal", ".+"
            )) > 0
            or (
              sum by (pod) (zen_fabric_journal_unhandled_dead_letters{ {{- $here -}} ,output="destinations"}) > 0
              or sum by (pod) (increase(zen_fabric_forward_dead_letters_total{ {{- $here -}} }[1h])) > 0
            ) unless on (pod) last_over_time(zen_fabric_forward_destination_dead_letters_total{ {{- $here -}} }[1h])
          labels: { severity: warning, {{ $about }} }
          annotations:
            summary: "{{`{{ or $labels.journal $labels.pod }} has dead letters: events that could not be processed or forwarded.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricdeadletters
        - alert: ZenFabricCertificateExpires
          # A Pod's own certificate lasts 7 days, and is renewed 56 hours before its end. Without TLS for
          # senders the second metric is 0.
          expr: |-
            zen_fabric_peer_certificate_expires_timestamp_seconds{ {{- $here -}} } - time() < 48 * 3600
              or (zen_fabric_gateway_certificate_expires_timestamp_seconds{ {{- $here -}} } > 0) - time() < 7 * 24 * 3600
          for: 10m
          labels: { severity: critical }
          annotations:
            summary: "{{`A certificate of {{ $labels.pod }} wasn't renewed, and ends in {{ humanizeDuration $value }}.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabriccertificateexpires
        - alert: ZenFabricCertificateNotRenewed
          # The metric is 0 unless the Pod has the certificate that gateways share.
          expr: time() - (zen_fabric_peer_certificate_renewal_due_timestamp_seconds{ {{- $here -}} } > 0) > 0
          for: 10m
          labels: { severity: warning }
          annotations:
            summary: "{{`The shared certificate of {{ $labels.pod }} hasn't been renewed for 3 days or more.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabriccertificatenotrenewed
        - alert: ZenFabricCertificateNotLoaded
          expr: |-
            increase(zen_fabric_peer_tls_reloads_total{ {{- $here -}} ,outcome="refused"}[1h]) > 0
              or increase(zen_fabric_gateway_tls_reloads_total{ {{- $here -}} ,outcome="refused"}[1h]) > 0
          labels: { severity: warning }
          annotations:
            summary: "{{`{{ $labels.pod }} can't use a renewed certificate, and continues with the old one until that expires.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabriccertificatenotloaded
        - alert: ZenFabricClockWrong
          expr: abs(zen_fabric_clock_offset_seconds{ {{- $here -}} }) > 5
          for: 10m
          labels: { severity: warning }
          annotations:
            summary: "{{`The clock under {{ $labels.pod }} is {{ $value }} s off the API server's.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricclockwrong
        - alert: ZenFabricSourcesBehind
          # Prometheus renames the label `namespace` of a metric, since the Pod's own has that name.
          expr: max by (exported_namespace, ingestor) (zen_fabric_source_behind_seconds{ {{- $here -}} }) > 0
          for: 15m
          labels: { severity: warning, {{ $about }} }
          annotations:
            summary: "{{`The Ingestor {{ $labels.exported_namespace }}/{{ $labels.ingestor }} hasn't seen what changes for {{ humanizeDuration $value }}.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricsourcesbehind
        - alert: ZenFabricDestinationBehind
          # Of forwarded events ZenFabricForwardingBlocked tells earlier, if gateways name the Destination. One that
          # gets Observations is "missing" for them.
          expr: |-
            time() - min by (exported_namespace, destination) (zen_fabric_destination_behind_since_timestamp_seconds{ {{- $destinations -}} }) > 30 * 60
              unless on (exported_namespace, destination)
                last_over_time(zen_fabric_forward_destination_blocked{ {{- $here -}} ,reason!="DestinationMissing"}[10m])
          labels: { severity: warning, {{ $about }} }
          annotations:
            summary: "{{`Nothing has reached the receiver of the Destination {{ $labels.exported_namespace }}/{{ $labels.destination }} for {{ humanizeDuration $value }}.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricdestinationbehind
        - alert: ZenFabricRuleBlocked
          # The time of the last miss comes from the rule's status, so it outlasts a takeover, which a counter doesn't.
          expr: |-
            max by (exported_namespace, rule) (zen_fabric_rule_blocked_seconds{ {{- $here -}} }) > 5 * 60
              or time() - max by (exported_namespace, rule) (zen_fabric_rule_missed_timestamp_seconds{ {{- $here -}} } > 0) < 60 * 60
          labels: { severity: warning, {{ $about }} }
          annotations:
            summary: "{{`The rule {{ $labels.exported_namespace }}/{{ $labels.rule }} is full or not ready, or has given up Observations.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricruleblocked
        - alert: ZenFabricChangesMissed
          # Of objects that were replaced, the newest version was told.
          expr: time() - max by (exported_namespace, ingestor, missed) (zen_fabric_source_missed_timestamp_seconds{ {{- $here -}} ,missed!="replaced"}) < 3600
          labels: { severity: warning, {{ $about }} }
          annotations:
            summary: "{{`The Ingestor {{ $labels.exported_namespace }}/{{ $labels.ingestor }} may have missed something: {{ $labels.missed }}.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricchangesmissed
        - alert: ZenFabricRegionAway
          expr: max by (region) (zen_fabric_region_up{ {{- $here -}} }) == 0
          for: 15m
          labels: { severity: warning, {{ $about }} }
          annotations:
            summary: "{{`Region {{ $labels.region }} accepts no events of other regions.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricregionaway
        - alert: ZenFabricSingleCopies
          expr: sum(increase(zen_fabric_gateway_single_copies_total{ {{- $here -}} }[10m])) > 0
          for: 5m
          labels: { severity: warning, {{ $about }} }
          annotations:
            summary: Events that should be stored in two regions are stored in one.
            runbook_url: {{ $rules.runbookUrl }}#zenfabricsinglecopies
        - alert: ZenFabricRegionsDiffer
          # Manifests may differ for 15 minutes of a rollout, unless an event is stored by one that differs. A new
          # series can begin above 0, which is no increase.
          expr: |-
            count_over_time(max by (exported_namespace, ingestor) (zen_fabric_region_drift{ {{- $ingestors -}} })[15m:30s]) >= 30
            or sum(
              increase(zen_fabric_region_drifted_events_total{ {{- $here -}} }[15m]) > 0
                or zen_fabric_region_drifted_events_total{ {{- $here -}} } > 0
                  unless max_over_time(zen_fabric_region_drifted_events_total{ {{- $here -}} }[1h] offset 15m)
            )
          labels: { severity: warning, {{ $about }} }
          annotations:
            summary: "{{`{{ if $labels.ingestor }}The Ingestor {{ $labels.exported_namespace }}/{{ $labels.ingestor }} differs between regions{{ else }}Events were handed to a region whose Ingestor has other outputs{{ end }}, so a Destination may miss events.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricregionsdiffer
        - alert: ZenFabricRingSplit
          # A gateway reports 0 while it is no member: it is unready, or its store is down or in the mode drain.
          # One that lacks --ring reports nothing.
          expr: |-
            min(zen_fabric_gateway_ring_members{ {{- $here -}} } > 0)
              < count(
                min by (pod) (zen_fabric_ready{ {{- $here -}} }) == 1
                  and on (pod) zen_fabric_ready{ {{- $here -}} ,gate="gateway"}
                  unless on (pod) zen_fabric_gateway_ring_members{ {{- $here -}} } == 0
                  unless on (pod) zen_fabric_store_available{ {{- $here -}} } == 0
              )
          for: 10m
          labels: { severity: warning, {{ $about }} }
          annotations:
            summary: "{{`A gateway has only {{ $value }} of the ready gateways in its ring, so a sender's retry can be delivered again.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricringsplit
        - alert: ZenFabricForwardingBlocked
          # No label `reason`: it differs between gateways and attempts, and each one would be a new alert.
          expr: |-
            {{- include "zen-fabric.blocked" (list $destinations `reason!~"Disabled|DestinationMissing"`) | nindent 12 }}
          labels: { severity: warning, {{ $about }} }
          annotations:
            summary: "{{`Events wait for the Destination {{ $labels.exported_namespace }}/{{ $labels.destination }}, and don't reach its receiver.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricforwardingblocked
        - alert: ZenFabricDestinationMissing
          expr: |-
            {{- include "zen-fabric.blocked" (list $destinations `reason="DestinationMissing"`) | nindent 12 }}
          labels: { severity: warning, {{ $about }} }
          annotations:
            summary: "{{`Events wait for the Destination {{ $labels.exported_namespace }}/{{ $labels.destination }}, which doesn't exist.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricdestinationmissing
        - alert: ZenFabricEventsFailing
          # An event is retried at least once a minute. The failures of an outage leave the window before this fires.
          # Refusals of a saturated service with a lag are left to ZenFabricForwardingSlow. An event that breaks
          # connections is held for up to 15 minutes, and shows by being much older than all untried ones.
          expr: |-
            max by (exported_namespace, destination) (zen_fabric_forward_destination_oldest_seconds{ {{- $destinations -}} } > 120)
            and on (exported_namespace, destination) (
              increase(zen_fabric_forward_destination_attempts_total{ {{- $here -}} ,result="failed"}[3m]) > 0
                unless ignoring (result) (
                  zen_fabric_forward_destination_lag_seconds{ {{- $destinations -}} } > 60
                    and ignoring (reason) last_over_time(zen_fabric_forward_destination_paced{ {{- $here -}} ,reason="Paced"}[3m])
                )
              or increase(zen_fabric_forward_destination_attempts_total{ {{- $here -}} ,result="failed"}[20m]) > 0
                and ignoring (result) zen_fabric_forward_destination_oldest_seconds{ {{- $destinations -}} }
                  - zen_fabric_forward_destination_lag_seconds{ {{- $destinations -}} } > 120
            )
            unless {{- include "zen-fabric.blocked" (list $destinations `reason!=""`) | nindent 12 }}
          for: 4m
          labels: { severity: warning, {{ $about }} }
          annotations:
            summary: "{{`Some events keep failing at the Destination {{ $labels.exported_namespace }}/{{ $labels.destination }}, and the oldest has waited {{ humanizeDuration $value }}.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabriceventsfailing
        - alert: ZenFabricPurgeOverdue
          expr: zen_fabric_journal_oldest_segment_seconds{ {{- $here -}} } > zen_fabric_journal_purge_within_seconds{ {{- $here -}} }
          # A gateway that was stopped purges when it starts.
          for: 5m
          labels: { severity: warning }
          annotations:
            summary: "{{`{{ $labels.pod }} keeps delivered payloads longer than gateway.purgeWithin.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricpurgeoverdue
        - alert: ZenFabricSubscriberBehind
          # Events give way at three quarters of a share, which by default takes 6 minutes or more.
          expr: max by (exported_namespace, destination, subscriber) (zen_fabric_subscriber_behind_seconds{ {{- $here -}} } > 60)
          for: 2m
          labels: { severity: warning, {{ $about }} }
          annotations:
            summary: "{{`The subscriber {{ $labels.subscriber }} is {{ humanizeDuration $value }} behind {{ $labels.exported_namespace }}/{{ $labels.destination }}; its events fill the publisher's share; then it can lose events, or senders get 429.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricsubscriberbehind
        - alert: ZenFabricForwardingSlow
          # Not while the receiver catches up, is paused, or has one of the two alerts above, which come sooner.
          expr: |-
            max by (exported_namespace, destination) (
              zen_fabric_forward_destination_lag_seconds{ {{- $destinations -}} } > 60
                unless deriv(zen_fabric_forward_destination_lag_seconds{ {{- $destinations -}} }[5m]) < -0.1
            )
            unless on (exported_namespace, destination) zen_fabric_forward_destination_blocked{ {{- $here -}} ,reason="Disabled"}
            unless {{- include "zen-fabric.blocked" (list $destinations `reason!="Disabled"`) | nindent 12 }}
          for: 4m
          labels: { severity: warning, {{ $about }} }
          annotations:
            summary: "{{`The Destination {{ $labels.exported_namespace }}/{{ $labels.destination }} doesn't keep up: events wait {{ humanizeDuration $value }} for their first attempt.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricforwardingslow
        - alert: ZenFabricShareFilling
          # A default share can fill in 8 minutes. Below a fifth, a short burst would look like that.
          expr: |-
            max by (exported_namespace, ingestor) (
              zen_fabric_journal_share_used_ratio{ {{- $ingestors -}} } >= 0.5
                or zen_fabric_journal_share_used_ratio{ {{- $ingestors -}} } > 0.2
                  and predict_linear(zen_fabric_journal_share_used_ratio{ {{- $ingestors -}} }[5m], 15 * 60) >= 1
            )
          for: 1m
          labels: { severity: critical, {{ $about }} }
          annotations:
            summary: "{{`Waiting events and dead letters fill {{ humanizePercentage $value }} of the share of Ingestor {{ $labels.exported_namespace }}/{{ $labels.ingestor }}; when it is full, senders get 429.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricsharefilling
        - alert: ZenFabricDestinationDeadLetters
          # It lasts until all are retried, cancelled or discarded. For expired events and those of deleted namespaces, it
          # ends after an hour. A new series can begin above 0, which is no increase.
          expr: |-
            sum by (exported_namespace, destination) (
              max_over_time(zen_fabric_forward_destination_unhandled_dead_letters{ {{- $destinations -}} }[5m])
            ) > 0
            or sum by (exported_namespace, destination) (
              increase(zen_fabric_forward_destination_dead_letters_total{ {{- $here -}} }[1h]) > 0
                or max_over_time(zen_fabric_forward_destination_dead_letters_total{ {{- $here -}} }[1h]) > 0
                  unless max_over_time(zen_fabric_forward_destination_dead_letters_total{ {{- $here -}} }[1h] offset 1h)
            )
            and on (exported_namespace, destination) (
              max_over_time(zen_fabric_forward_destination_dead_letters{ {{- $destinations -}} }[5m]) > 0
                unless (zen_fabric_forward_destination_cancelled_dead_letters{ {{- $destinations -}} } > 0
                  and zen_fabric_forward_destination_cancelled_dead_letters{ {{- $destinations -}} }
                    == zen_fabric_forward_destination_dead_letters{ {{- $destinations -}} })
            )
          labels: { severity: warning, {{ $about }} }
          annotations:
            summary: "{{`The Destination {{ $labels.exported_namespace }}/{{ $labels.destination }} has dead letters: events that were given up.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricdestinationdeadletters
        - alert: ZenFabricEventsDropped
          # A new series can begin above 0, which is no increase.
          expr: |-
            sum by (exported_namespace, destination) (
              increase(zen_fabric_forward_dropped_total{ {{- $destinations -}} }[10m]) > 0
                or zen_fabric_forward_dropped_total{ {{- $destinations -}} } > 0
                  unless max_over_time(zen_fabric_forward_dropped_total{ {{- $destinations -}} }[1h] offset 10m)
            )
          labels: { severity: warning, {{ $about }} }
          annotations:
            summary: "{{`The Destination {{ $labels.exported_namespace }}/{{ $labels.destination }} loses its oldest waiting events or dead letters.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabriceventsdropped
        - alert: ZenFabricDeadLettersEvicted
          # Over an hour, so that a restart of the gateway doesn't end the alert.
          expr: |-
            time() - max by (exported_namespace, ingestor) (
              max_over_time(zen_fabric_journal_dead_letter_evicted_timestamp_seconds{ {{- $ingestors -}} }[1h])
            ) < 3600
          labels: { severity: warning, {{ $about }} }
          annotations:
            summary: "{{`Dead letters of Ingestor {{ $labels.exported_namespace }}/{{ $labels.ingestor }} were deleted for lack of room or for their age, and nobody had handled them.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricdeadlettersevicted
        - alert: ZenFabricIdsForgotten
          expr: sum by (pod) (increase(zen_fabric_journal_keys_evicted{ {{- $here -}} }[1h])) > 0
          labels: { severity: warning, {{ $about }} }
          annotations:
            summary: "{{`Gateway {{ $labels.pod }} forgets ids of deliveries early, so a late repeat is delivered again.`}}"
            runbook_url: {{ $rules.runbookUrl }}#zenfabricidsforgotten
        {{- /* 14.4 times too fast uses 2 % of a month's error budget in an hour, and as fast as allowed 10 % in 3 days. */}}
        {{- $refused := printf `sum(increase(zen_fabric_gateway_rejected_total{%s,reason=~"blind|draining|journal_unavailable|not_in_sync|overloaded"}[WINDOW]))` $here }}
        {{- $served := printf `sum(increase(zen_fabric_gateway_requests_total{%s}[WINDOW]))` $here }}
        {{- $observed := printf `sum(increase(zen_fabric_engine_end_to_end_seconds_bucket{%s,le="+Inf"}[WINDOW]))` $here }}
        {{- $fast := printf `sum(increase(zen_fabric_engine_end_to_end_seconds_bucket{%s,le="0.25"}[WINDOW]))` $here }}
        {{- $waits := printf `max(zen_fabric_engine_due_seconds{%s} > bool 60 or zen_fabric_engine_missing_events{%s} > bool 0)` $here $here }}
        {{- range list (dict "long" "1h" "short" "5m" "burn" 14.4) (dict "long" "3d" "short" "6h" "burn" 1.0) }}
        - alert: ZenFabricAnswersBudgetBurn
          # Requests that are refused for a fault of the sender or of an Ingestor don't count.
          expr: |-
            {{- $all := printf "(%s + %s)" $refused $served }}
            {{- include "zen-fabric.burns" (list . $rules.objectives.answers $refused $all) | nindent 12 }}
          labels: { severity: {{ eq .long "1h" | ternary "critical" "warning" }}, window: {{ .long }}, {{ $about }} }
          annotations:
            summary: Within {{ .long }}, gateways refused more valid requests than the objective of {{ $rules.objectives.answers }} % allows.
            runbook_url: {{ $rules.runbookUrl }}#zenfabricanswersbudgetburn
        - alert: ZenFabricLatencyBudgetBurn
          expr: |-
            {{- $late := printf "(%s - %s)" $observed $fast }}
            {{- include "zen-fabric.burns" (list . $rules.objectives.latency $late $observed) | nindent 12 }}
          labels: { severity: warning, window: {{ .long }}, {{ $about }} }
          annotations:
            summary: Within {{ .long }}, more events took over 250 ms to become Observations than the objective of {{ $rules.objectives.latency }} % allows.
            runbook_url: {{ $rules.runbookUrl }}#zenfabriclatencybudgetburn
        - alert: ZenFabricBacklogBudgetBurn
          # Counts minutes.
          expr: |-
            {{- $bad := printf "sum_over_time(%s[WINDOW:1m])" $waits }}
            {{- $all := printf "count_over_time(%s[WINDOW:1m])" $waits }}
            {{- include "zen-fabric.burns" (list . $rules.objectives.backlog $bad $all) | nindent 12 }}
          labels: { severity: warning, window: {{ .long }}, {{ $about }} }
          annotations:
            summary: Within {{ .long }}, events waited for over a minute more often than the objective of {{ $rules.objectives.backlog }} % allows.
            runbook_url: {{ $rules.runbookUrl }}#zenfabricbacklogbudgetburn
        - alert: ZenFabricDeliveryBudgetBurn
          # A pause makes events late on purpose. Prometheus 3 stores le="10" as "10.0".
          expr: |-
            {{- $paused := printf `last_over_time(zen_fabric_forward_destination_blocked{%s,reason="Disabled"}[%s])` $here .long }}
            {{- $within := printf `sum by (exported_namespace) (increase(zen_fabric_forward_destination_delivery_seconds_bucket{%s,BOUND}[WINDOW]) unless on (exported_namespace, destination) %s)` $destinations $paused }}
            {{- $all := replace "BOUND" `le="+Inf"` $within }}
            {{- $late := printf "(%s - %s)" $all (replace "BOUND" `le=~"10|10[.]0"` $within) }}
            {{- include "zen-fabric.burns" (list . $rules.objectives.delivery $late $all) | nindent 12 }}
          labels: { severity: warning, window: {{ .long }}, {{ $about }} }
          annotations:
            summary: Within {{ .long }}, more forwarded events of the namespace {{`{{ $labels.exported_namespace }}`}} took over 10 s to arrive than the objective of {{ $rules.objectives.delivery }} % allows.
            runbook_url: {{ $rules.runbookUrl }}#zenfabricdeliverybudgetburn
        {{- end }}
{{- end }}

{{- /* Whether the share of bad ones in all of them exceeds the error budget `burn` times, over a long window and,
so that the alert ends soon after its cause, over a short one. Five bad ones say little. */}}
{{- define "zen-fabric.burns" -}}
{{- $window := index . 0 -}}
{{- $most := printf "%.6g" (divf (mulf $window.burn (subf 100 (index . 1))) 100) -}}
{{- $share := printf "%s / %s > %s" (index . 2) (index . 3) $most -}}
{{ replace "WINDOW" $window.long (index . 2) }} > 5
  and {{ replace "WINDOW" $window.long $share }}
  and {{ replace "WINDOW" $window.short $share }}
{{- end }}

{{- /* The journals in which a count, given as a selector, has risen within an hour. A stored journal takes its counts
along to another Pod, so it goes by its own name alone, and a local one by that of its Pod. */}}
{{- define "zen-fabric.risen" -}}
delta(max by (pod, journal) (label_replace({{ . }}, "pod", "", "journal", ".+"))[1h:1m]) > 0
{{- end }}

{{- /* The Destinations whose waiting events were blocked for 3 of the last 5 minutes, for a reason that the matcher
selects. Unlike with `for`, neither a gateway's restart nor a single success ends the alert. */}}
{{- define "zen-fabric.blocked" -}}
count_over_time(sum by (exported_namespace, destination) (
  zen_fabric_forward_destination_backlog{ {{- index . 0 -}} } > 0
    and ignoring (reason) zen_fabric_forward_destination_blocked{ {{- index . 0 }},{{ index . 1 -}} }
)[5m:30s]) >= 6
{{- end }}
