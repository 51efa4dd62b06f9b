# Stripe to your own service: verify, answer at once, and hand over the original request, with retries.
#
# 1. Put your service's URL into the Destination below, and apply this file: kubectl apply -f examples/forward.yaml
# 2. Allow the service's private address (not needed for localhost with `make run`):
#      kubectl annotate namespace demo zen.io/deliver-to=billing.demo.svc:8080
# 3. In Stripe: Workbench → Webhooks → Add destination
#      Endpoint URL  what `kubectl -n demo get ingestor payments` shows under ENDPOINT
# 4. Create the Secret, with the destination's signing secret (whsec_…) as VALUE:
#      kubectl -n demo create secret generic payments-webhook --from-literal=secret=VALUE
#      kubectl apply -n demo -f deploy/rbac/secrets.yaml   # lets the gateway read it; not needed with `make run`
#
# Your service verifies the requests with Stripe's library and the same secret. docs/forward.md has the rest.
apiVersion: v1
kind: Namespace
metadata: { name: demo } # `kubectl delete -f` would delete it with everything in it
---
apiVersion: zen.watcher.io/v1
kind: Ingestor
metadata: { name: payments, namespace: demo }
spec:
  source:
    webhook:
      auth:
        - stripe: { secretRef: { name: payments-webhook } }
  # Without `normalize`, events make no Observations, and nothing is written to etcd.
  output:
    # keepFor: 72h # to look requests up, and send them again: docs/history.md
    destinations:
      - name: billing
        # when: body.type.startsWith('invoice.') # default: every event
---
apiVersion: zen.watcher.io/v1
kind: Destination
metadata: { name: billing, namespace: demo }
spec:
  http:
    url: http://billing.demo.svc:8080/stripe
    sign: { stripe: { secretRef: { name: payments-webhook } } } # anew for each attempt, so a late retry is still valid
