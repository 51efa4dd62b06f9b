# Targets are explained by `make help`; each line `target: ## text` is its documentation.
SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

CARGO ?= cargo
DATA_DIR ?= .zen-fabric/dev
# The program for a try, with the features of the tests: so each crate is compiled once for both.
PROGRAM := --bin zen-fabric --features testing
# One failure hides no other.
CARGO_TEST := $(CARGO) test --no-fail-fast --config 'target."cfg(unix)".runner=["tools/test-times.sh","record"]'
TEST := $(CARGO_TEST) --workspace --exclude zen-fabric-same-features --features zen-fabric/testing
# Tests the crates $(1) alone. support/same-features explains the first package.
TEST_CRATES = $(CARGO_TEST) --tests $(addprefix -p zen-fabric-,same-features $(1))
# The lines of tests/long.txt of one kind. That file says what they mean.
LISTED = $(shell sed -n 's/^$(1) //p' tests/long.txt)
LONG_TESTS := $(call LISTED,test)
LONG_PACKAGES := $(call LISTED,package)
SKIP_MANUAL := $(addprefix --skip ,$(call LISTED,manual))
LONG_SELECTION = --include-ignored $(SKIP_MANUAL) $(or $(T),$(LONG_TESTS))
# Tests the workspace without the packages of `make test-long`.
TEST_PRODUCT := $(TEST) $(addprefix --exclude ,$(LONG_PACKAGES))
TEST_LONG_PACKAGES := $(CARGO_TEST) $(addprefix -p ,zen-fabric-same-features $(LONG_PACKAGES))
# Makes `cargo test --doc` lint the docs too. With the flags of a parallel make, each rustdoc would warn of its jobserver.
RUSTDOC_LINTS := MAKEFLAGS= RUSTDOC="$(CURDIR)/tools/rustdoc.sh"
SIMULATORS := gateways sim
TEST_FILES = $(wildcard $(foreach dir,. crates/*/*,$(dir)/tests/*.rs $(dir)/tests/*/main.rs))
OTHER_PROGRAMS = $(filter-out it $(SIMULATORS),$(basename $(notdir $(TEST_FILES:/main.rs=))))
LOADTEST := target/harness/loadtest
CHAOS := target/harness/chaos
# The programs that the rows in ARGS need. Unless ARGS begins with a row, all rows may run.
NAMES_ROWS = $(filter-out -%,$(firstword $(ARGS)))
PROGRAMS_kafka := kafka
PROGRAMS_nats := nats-server
PROGRAMS_peers := nats-server bento argo-events seaweedfs
PROGRAMS_production := nats-server bento seaweedfs
PROGRAMS_real := $(PROGRAMS_peers) octokit
PROGRAMS_store := seaweedfs
PROGRAMS_search = seaweedfs
PROGRAMS_throughput := octokit
PROGRAMS_uploads := seaweedfs octokit
PROGRAMS_webhooks := seaweedfs octokit
ROW_PROGRAMS = $(foreach row,$(if $(NAMES_ROWS),$(foreach name,$(ARGS),$(firstword $(subst -, ,$(name)))),kafka nats peers real store),$(PROGRAMS_$(row)))
# The row `throughput` compares with release 0.2.0, in the profile that it was shipped with.
FIRST_RELEASE := target/first-release/target/dist/zen-fabric
ROW_BUILDS = $(if $(filter throughput,$(if $(NAMES_ROWS),$(ARGS),throughput)),$(FIRST_RELEASE))
# `off` skips the profile-guided optimization of the shipped program, which takes half of its build.
PGO ?= $(if $(filter image,$(MAKECMDGOALS)),off,on)
image dist release shipped: export PGO := $(PGO)
TRAINER = $(if $(filter on,$(PGO)),harness)
# Most tests wait for processes more than they compute.
export RUST_TEST_THREADS ?= $(shell expr $$(nproc) \* 3)

.PHONY: help crates first-build proto run run-regions run-failover build check check-code check-quick check-format check-page check-shell fmt lint lint-code lint-released lint-rival lint-fuzz fuzz test test-one test-programs test-docs test-it test-rest test-busy test-store test-times test-fast test-simulators seeds test-all test-ignored test-with-tools test-long long-suite long-programs long-simulations long-processes long-packages tools tools-long data crds contracts charts reference docs image dist release publish sim sim-replay sim-mutants model bench shipped harness api-server load load-crash load-ingestors load-followed load-security load-console load-journal journal-crash chaos chaos-regions chaos-list picture bench-batches bench-paging lab clean-data clean-cache

help: ## Show what each target does
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

run: crates first-build ## Build and start `zen-fabric dev` (data in DATA_DIR, default .zen-fabric/dev)
	$(CARGO) run $(PROGRAM) -- dev --data-dir $(DATA_DIR) --sample-events

run-regions: crates first-build ## Start two small regions on this machine, and say how to destroy one and recover its events (data in .zen-fabric/regions); with micromamba or conda, each has a store
	-./tools/provide.sh seaweedfs
	$(CARGO) build --quiet $(PROGRAM)
	./tools/regions.sh target/debug/zen-fabric $(dir $(DATA_DIR))regions

run-failover: crates first-build ## Start three gateways with SeaweedFS as their store, and say how to destroy one (data in .zen-fabric/failover); needs micromamba or conda
	./tools/provide.sh seaweedfs
	$(CARGO) build --quiet $(PROGRAM)
	./tools/failover.sh target/debug/zen-fabric $(dir $(DATA_DIR))failover

first-build:
	@test -e target/debug/zen-fabric || echo "The first build compiles 400 crates, which takes about 8 minutes on two CPUs; Cargo shows how far it is. Later ones take seconds."

build: ## Build the release binary
	./tools/record.sh "$${CARGO_TARGET_DIR:-target}/release/zen-fabric" release off $(CARGO) build --release --bin zen-fabric

check: check-code test-docs ## Formatting, lints, docs, and the types of the web UI's scripts; needs npm and shellcheck

check-code: check-format check-shell lint-code check-page

check-quick: check-format crates ## Formatting and lints of the product alone, without tests and docs
	$(CARGO) clippy --bin zen-fabric --all-features -- -D warnings

check-shell:
	shellcheck --severity=warning --external-sources .ci/run fuzz/*.sh lab/scripts/*.sh tools/*.sh deploy/regions/*.sh

check-page:
	./tools/page.sh

# Compiled registry crates come from the user's cache if an earlier checkout has left them there.
crates:
	@./tools/crates.sh take

fmt: ## Format the Rust code and the web UI's scripts
	$(CARGO) fmt --all
	$(CARGO) fmt --manifest-path chaos/rival/Cargo.toml
	$(CARGO) fmt --manifest-path fuzz/Cargo.toml
	./tools/page.sh --format

check-format:
	$(CARGO) fmt --all -- --check
	$(CARGO) fmt --manifest-path chaos/rival/Cargo.toml -- --check
	$(CARGO) fmt --manifest-path fuzz/Cargo.toml -- --check

lint: lint-code test-docs

# What `cargo clippy` sets. `cargo doc` gets it too, or it would check each of our crates once more.
CLIPPY = RUSTC_WORKSPACE_WRAPPER="$$(rustc --print sysroot)/bin/clippy-driver" CLIPPY_ARGS=-D__CLIPPY_HACKERY__warnings__CLIPPY_HACKERY__

lint-code: crates
	$(CARGO) clippy --workspace --all-targets --all-features -- -D warnings
	$(CARGO) clippy --workspace --test fast --all-features -- -D warnings
	@# The packages without a library, which test-docs doesn't see.
	$(CLIPPY) RUSTDOCFLAGS="-D warnings" $(CARGO) doc --workspace --no-deps --all-features --bin lab --bin loadtest

# Checks each of our crates once more, so `make test-long` does it. With a folder of its own, no test waits for its lock.
lint-released: export CARGO_TARGET_DIR := target/lint
lint-released: crates
	@# Every test compiles the program with the feature `testing`.
	$(CARGO) check --bin zen-fabric --features same-crates

# The rival has its own versions of kube and k8s-openapi. Checking them takes over a CPU-minute, so `make test-long` does it.
lint-rival:
	$(CARGO) clippy --locked --manifest-path chaos/rival/Cargo.toml --target-dir target/chaos/rival -- -D warnings

# The fuzz targets begin with the versions that the product has locked.
fuzz/Cargo.lock: Cargo.lock
	cp Cargo.lock $@

lint-fuzz: fuzz/Cargo.lock
	$(CARGO) clippy --manifest-path fuzz/Cargo.toml --target-dir target/fuzz/lint -- -D warnings

fuzz: lint-fuzz ## Fuzz each of our parsers for FOR seconds (default 600), under a cap on memory; T=cel: that one of fuzz/targets alone. Needs cargo-fuzz and a C++ compiler
	./fuzz/run.sh $(or $(FOR),600) $(T)

test: test-programs ## Test the whole product; needs Rust and a C compiler alone. T=filter: the tests with that in their name
	@# Side by side, because most tests wait.
	@$(MAKE) --jobs=3 --keep-going test-it test-rest test-simulators

test-one: crates ## Build and run all tests of one crate, such as IN=store, or one program of tests/, such as IN=it (default); T=filter
	$(if $(wildcard crates/*/$(IN)/Cargo.toml),$(call TEST_CRATES,$(IN)) -- --include-ignored $(SKIP_MANUAL),$(TEST) --test $(or $(IN),it) --) $(T)

test-programs: crates
	$(TEST_PRODUCT) --tests --no-run
	@./tools/crates.sh keep

test-it:
	$(TEST) --test it -- $(T)

test-rest:
	$(TEST_PRODUCT) --lib --bins $(addprefix --test ,$(OTHER_PROGRAMS)) -- $(T)

# Simulations don't mind waiting for a CPU, and tests on the real clock do.
test-simulators:
	nice $(TEST) $(addprefix --test ,$(SIMULATORS)) -- $(T)

test-busy: crates ## Run the tests of processes and fleets on the embedded API N times (default 3) beside busy loops, to find races; needs npm, and micromamba or conda
	./tools/provide.sh seaweedfs minio garage azurite
	$(TEST) --test it --no-run
	./tools/busy.sh $(or $(N),3) $(MAKE) --jobs=2 --keep-going test-it test-store T='e2e:: fleet::'

test-store:
	$(TEST) --test it -- --include-ignored store:: --skip charts:: --skip e2e::

test-times: ## List the N slowest tests (default 30), by their latest run
	@./tools/test-times.sh slowest $(or $(N),30)

test-fast: crates ## Run a selection of end-to-end tests, for each promise and main feature: tests/it/fast.txt
	$(TEST) --test fast -- $(or $(T),--exact $$(grep -v '^#' tests/it/fast.txt))

# Dozens of API servers start here. Rarer garbage collection saves each a tenth of its CPU, for 200 MB.
test-ignored: export GOGC ?= 400
test-ignored: test-programs tools data ## Run the tests that need a real API server, Helm, NATS, SeaweedFS, a browser or data of others, and the doc tests
	@$(MAKE) --jobs=2 --keep-going test-with-tools test-docs

test-with-tools:
	$(TEST_PRODUCT) --tests -- --ignored $(addprefix --skip ,$(LONG_TESTS)) $(SKIP_MANUAL) $(T)

test-long: ## Run what tests/long.txt keeps out of CI: many seeds, planted mistakes, the measuring tools' tests, Kafka, Gitea and further stores. A pass is recorded in .ci/long-run.txt
	@# Without this make's flags, because a run with --ignore-errors would be recorded as a pass.
	@MAKEFLAGS= ./tools/long-run.sh record make --no-print-directory long-suite

long-suite:
	@./tools/phase.sh build $(MAKE) --jobs=2 long-programs tools tools-long data
	@$(MAKE) --jobs=2 --keep-going long-simulations long-processes long-packages lint-released lint-rival

long-programs: test-programs
	$(TEST_LONG_PACKAGES) --tests --no-run

seeds long-simulations: export ZEN_FAN_OUT_SEEDS ?= 12
seeds long-simulations: export ZEN_FORWARD_SEEDS ?= 200
seeds long-simulations: export ZEN_GATEWAY_SEEDS ?= 200
seeds long-simulations: export ZEN_PACE_SEEDS ?= 10
seeds long-simulations: export ZEN_STORE_SEEDS ?= 200
seeds: crates ## Build and run only the simulations of fan-out, forwarding, gateways and store, with the seeds and planted mistakes of `make test-long`
	$(call TEST_CRATES,fan-out lifecycle outbound store) -- $(LONG_SELECTION)

# Every program but `it`.
long-simulations:
	./tools/phase.sh simulations nice $(TEST_PRODUCT) --lib --bins $(addprefix --test ,$(OTHER_PROGRAMS) $(SIMULATORS)) -- $(LONG_SELECTION)

long-processes:
	./tools/phase.sh processes $(TEST) --test it -- $(LONG_SELECTION)

long-packages:
	./tools/phase.sh measuring-tools $(TEST_LONG_PACKAGES) --tests -- --include-ignored $(T)
	$(RUSTDOC_LINTS) $(TEST_LONG_PACKAGES) --doc

test-all: ## Run `make test`, `make test-ignored` and `make test-long`, one after the other
	@$(MAKE) --jobs=1 --keep-going test test-ignored test-long

test-docs: crates ## Run the doc tests, and lint the libraries' docs
	$(RUSTDOC_LINTS) nice $(TEST_PRODUCT) --doc

tools: ## Provide kube-apiserver, etcd, kubectl, Helm, PromQL, oasdiff, actionlint, nats-server, SeaweedFS and mdBook (from KUBEBUILDER_ASSETS, the user's cache, Go or conda-forge)
	./tools/provide.sh etcd kube-apiserver kubectl helm helm4 promql oasdiff actionlint nats-server seaweedfs mdbook

tools-long: ## Provide Kafka, Gitea, MinIO, Garage, Azurite, oauth2-proxy and an OIDC provider, which only `make test-long` needs (from the user's cache, Maven, npm or conda-forge)
	./tools/provide.sh kafka gitea minio garage azurite oauth2-proxy oidc-provider

data: ## Provide the test data of other projects, buf, a generator of clients, Mermaid, and the page's browser driver (from the user's cache, or fetched with Go and npm)
	./tools/provide.sh cel-spec go-playground octokit page receivers bolt buf openapi-client mermaid

proto: ## Generate the Rust code of proto/
	cd tools/proto && $(CARGO) run --quiet --target-dir ../../target/proto

crds: ## Generate crds/*.yaml
	$(CARGO) run --quiet $(PROGRAM) -- crd --out crds

reference: ## Write the references of the fields, the commands and the chart's values in docs/
	UPDATE_GOLDEN=1 $(TEST) --test it reference::

docs: ## Build the manual as a site in target/docs, and check its links; needs npm, and micromamba or conda
	./tools/docs.sh

contracts: ## Write contracts/openapi.json and contracts/observation.json
	$(CARGO) build --quiet $(PROGRAM)
	target/debug/zen-fabric contract >contracts/openapi.json
	target/debug/zen-fabric contract --observation >contracts/observation.json

image: $(TRAINER) ## Build the container image target/image/zen-fabric.tar for x86-64 and arm64, or for ARCHITECTURES=x86_64 alone; needs no container engine
	./tools/image.sh

dist: $(TRAINER) ## Build static programs for Linux on x86-64 and arm64, and archives of them with completions, CRDs and charts in target/dist; PGO=off: sooner, and slower
	./tools/dist.sh

release: $(TRAINER) ## Make everything that belongs to a version in target/publish; REGISTRY=ghcr.io/OWNER: where the image will be
	./tools/release.sh $(REGISTRY)

publish: ## Push what `make release` has made to REGISTRY
	./tools/publish.sh $(REGISTRY)

charts: ## Write the chart of the CRDs, and the copies in deploy/rbac and deploy/admission
	./tools/charts.sh

sim: ## Simulate N clusters (default 1,000,000), from seed FROM; needs no cluster
	ZEN_SIM_SCHEDULES=$(or $(N),1000000) ZEN_SIM_FROM=$(or $(FROM),1) \
		$(CARGO) test --release --features testing --test sim no_schedule_breaks_a_rule -- --nocapture

sim-replay: ## Print what happens in the simulated cluster of SEED, with a MUTANT planted if one is named
	ZEN_SIM_SEED=$(SEED) $(if $(MUTANT),ZEN_SIM_MUTANT=$(MUTANT)) $(CARGO) test --release --features testing --test sim replay -- --nocapture

sim-mutants: ## Plant every mutant, and show after how many schedules the simulator finds it
	$(CARGO) test --release --features testing --test sim mutants -- --ignored --nocapture

model: ## Take every way of a small fleet: one deviation anywhere (minutes), then three replicas (hours)
	ZEN_MODEL_FULL=1 ZEN_MODEL_WINDOW_MS=4000 $(CARGO) test --release --features testing --test sim no_way -- --nocapture
	ZEN_MODEL_REPLICAS=3 ZEN_MODEL_DEVIATIONS=0 $(CARGO) test --release --features testing --test sim no_way -- --nocapture

bench: ## Microbenchmarks (criterion)
	$(CARGO) bench --features testing

# The program that `make dist` ships, which all published figures are of.
shipped: $(TRAINER)
	./tools/record.sh target/shipped/zen-fabric dist "$$PGO" ./tools/program.sh "$$(uname -m)" target/shipped

harness:
	$(CARGO) build --profile harness -p loadtest -p chaos

api-server:
	./tools/provide.sh etcd kube-apiserver kubectl

$(FIRST_RELEASE):
	test -d target/first-release || git clone --quiet --no-checkout . target/first-release
	git -C target/first-release checkout --quiet --detach 13b2fb6f
	cd target/first-release && ../../tools/record.sh target/dist/zen-fabric dist off \
		$(CARGO) build --locked --profile dist --bin zen-fabric --target-dir target

load: shipped harness $(ROW_BUILDS) ## Measure the performance goals, and write docs/dev/performance.md: over an hour; ARGS=accepted: that row alone
	./tools/provide.sh etcd kube-apiserver kubectl $(ROW_PROGRAMS)
	$(LOADTEST) $(ARGS)

load-crash: api-server shipped harness ## kill -9 a gateway under load 50 times, then compare every object
	$(CHAOS) run crash

load-ingestors: shipped harness ## CPU that one more Ingestor costs the fleet, among 300 and among 3,000: three minutes
	$(LOADTEST) ingestors

load-followed: api-server shipped harness ## Sources inside the cluster, on the real kube-apiserver: some minutes
	$(LOADTEST) sources source-changes

journal-crash: ## Cut the power in N random histories of the journal (default 2,000), and find every planted mistake
	ZEN_JOURNAL_SEEDS=$(or $(N),2000) $(CARGO) test --release --features testing -p zen-fabric-journal --test journal crash:: -- --include-ignored --nocapture

load-security: shipped harness ## What verification costs, and what unsigned requests and other tenants cost a sender: seven minutes
	$(LOADTEST) verification neighbours

load-console: ## Memory and lists of a hosted console with 20 people and 100,000 Observations: five minutes
	$(CARGO) test --release --features testing --test it console::findings::crowd -- --ignored --nocapture --test-threads=1

load-journal: ## The trimming bar of the journal: 2,000,000 records, one paused Ingestor beside a busy one
	ZEN_JOURNAL_RECORDS=2000000 $(CARGO) test --release --features testing -p zen-fabric-journal --test journal trim::

chaos: api-server shipped harness ## Break a fleet of real processes; S=name: that scenario alone, ARGS=--short: each in a minute or two
	$(if $(filter gateway-loss store-away ring-loss ring-store rollout region-loss recovery-faults,$(or $(S),store-away)),./tools/provide.sh seaweedfs)
	@# For the scenario `clock`, which needs a dynamically linked program.
	$(CARGO) build $(PROGRAM)
	$(CHAOS) $(ARGS) run $(S)

chaos-regions: shipped harness ## Measure what regions cost and survive, in twenty minutes; ARGS=--short: in minutes
	$(CHAOS) $(ARGS) run regions regions-drain regions-copies region-failover

chaos-list: harness ## Tell which scenarios `make chaos` has
	$(CHAOS) list

picture: ## Take the manual's pictures of the web UI, docs/*.png
	$(CARGO) build --quiet $(PROGRAM)
	kubectl=$$(./tools/provide.sh kubectl | cut -d' ' -f2-); PATH="$$(dirname "$$kubectl"):$$PATH" \
		node tests/page/picture.mjs "$$(./tools/provide.sh page | cut -d' ' -f2)/node_modules" target/debug/zen-fabric docs

bench-batches: $(if $(BINARY),,shipped) ## Measure an entry of a batch against a single event, and 10,000 entries against 1,000; BINARY=FILE: with that program; N: rounds (default 7). Needs Node.js
	node benches/batches.mjs $(or $(N),7) $(or $(BINARY),target/shipped/zen-fabric)

bench-paging: ## Measure the browser's CPU for the web UI's 30th page of events, against the first
	$(CARGO) build --quiet $(PROGRAM)
	node tests/page/paging.mjs "$$(./tools/provide.sh page | cut -d' ' -f2)/node_modules" target/debug/zen-fabric

lab: $(if $(RELEASE)$(BINARY),,build) ## Start a real cluster with three nodes here; ARGS=try: measure; BINARY=FILE: with that program; RELEASE=target/publish: with what `make release` has made. Linux, root, containerd
	./tools/provide.sh etcd kube-apiserver kube-controller-manager kube-scheduler kubectl helm kubelet kube-proxy kube-router coredns traefik prometheus seaweedfs
	$(CARGO) run -p lab -- $(if $(RELEASE),--release $(RELEASE)) $(if $(BINARY),--binary $(BINARY)) $(ARGS)

clean-data: ## Remove what `make run` has stored
	rm -rf $(DATA_DIR)

clean-cache: ## Remove what was built and fetched into the user's cache, for all checkouts
	@cache="$${XDG_CACHE_HOME:-$$HOME/.cache}/zen-fabric"; \
	if [[ -d $$cache ]]; then du -h -d 1 "$$cache"; rm -rf "$$cache"; echo "removed $$cache"; \
	else echo "there is no $$cache"; fi
