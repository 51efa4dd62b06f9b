# Runs every chaos scenario in its short form. That takes too long for each change; `make test-long` has a few of them.
name: Chaos
on:
  schedule: [{ cron: "43 3 * * 0" }]
  workflow_dispatch:
permissions: { contents: read }
jobs:
  chaos:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - uses: ./.github/actions/free-disk
      # In the scenario `rollout`, each process has its own /etc/hosts, in a user namespace.
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      # The runner's Miniconda fetches SeaweedFS from conda-forge.
      - run: echo "$CONDA/condabin" >>"$GITHUB_PATH"
      # The short scenarios judge no figures.
      - run: make chaos PGO=off ARGS=--short
        env: { ZEN_TOOLS: source }
