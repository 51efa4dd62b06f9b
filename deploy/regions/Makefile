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
values = --namespace $(NAMESPACE) --values fleet.yaml --values $(region).yaml
# 0.7.0 read these, and a region must not lose their values unnoticed.
unread = $(strip $(wildcard production.yaml handover.yaml stores/*.yaml) $(if $(SETUP),SETUP))
ifneq ($(unread),)
$(error a region takes only fleet.yaml and its own file: move the values of $(unread) there, as "Upgrade to 0.8.0" in CHANGELOG.md says)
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

handover: ## Write the regions' addresses and the certificates of their clusters into fleet.yaml
	@./wave.sh handover

promote: ## WAVE=2 CORE=0.8.0, then WAVE=2 GATEWAY=0.8.0: when earlier waves stay healthy, commit the version
	@./wave.sh promote "$(WAVE)" "$(CORE)" "$(GATEWAY)"

rollback: ## Revert the newest promotion that stands
	@./wave.sh rollback
