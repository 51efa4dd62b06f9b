# Rolls a version out, region by region. README.md explains the waves.
SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
.PHONY: help render diff apply check handover promote rollback

HELM ?= helm
KUBECTL ?= kubectl
NAMESPACE ?= zen-system
CHART := ../../charts/zen-fabric
export HELM KUBECTL NAMESPACE

# The region's cluster. `R` is looked at first, since most targets can't do without it.
region = $(if $(wildcard $(R).yaml),$(R),$(error name a region: make $@ R=eu))
context = $(shell sed -n 's/^  context: *//p' $(region).yaml)
values = --namespace $(NAMESPACE) --values fleet.yaml --values $(CHART)/values-ha.yaml --values $(CHART)/values-store.yaml \
	--values production.yaml --values handover.yaml --values stores/$(region).yaml --values $(region).yaml
# For regions that were installed without the production set-up: see "Move a running region" in README.md.
ifeq ($(SETUP),basic)
values = --namespace $(NAMESPACE) --values fleet.yaml --values handover.yaml --values $(region).yaml
endif

help: ## Show what each target does
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  %-10s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

render: ## R=region: print the region's objects
	@$(HELM) template zen-fabric $(CHART) $(values)

diff: ## R=region: show what `apply` would change; exit code 1 means that there is something
	@$(HELM) template zen-fabric $(CHART) $(values) --no-hooks | \
		$(KUBECTL) --context $(context) diff --server-side --force-conflicts --filename -

apply: ## R=region: install or upgrade the region, and wait until it runs (not with Argo CD or Flux)
	$(HELM) upgrade --install zen-fabric $(CHART) $(values) --kube-context $(context) \
		--create-namespace --wait --timeout 30m

check: ## R=region: ask whether its fleet is healthy, and why not
	@./wave.sh check $(region)

handover: ## Write handover.yaml, by which the regions know each other, with the certificates of their clusters
	@./wave.sh handover

promote: ## WAVE=2 CORE=0.8.0, then WAVE=2 GATEWAY=0.8.0: when earlier waves stay healthy, commit the version
	@./wave.sh promote "$(WAVE)" "$(CORE)" "$(GATEWAY)"

rollback: ## Revert the newest promotion that stands
	@./wave.sh rollback
