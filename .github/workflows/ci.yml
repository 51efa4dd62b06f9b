# `.ci/run` does the same by hand.
name: CI
on:
  push: { branches: [main] }
  pull_request:
  workflow_call:
    inputs:
      tools:
        description: "`source` builds Kubernetes and Helm in the versions of their go.mod"
        type: string
        default: binaries
      target:
        description: A target of make, which runs in place of the usual tests and lints
        type: string
        default: ""
permissions: { contents: read }
jobs:
  test:
    runs-on: ubuntu-24.04
    # Caches are saved only after a success, so a cold run on two CPUs must fit.
    timeout-minutes: 180
    env:
      ZEN_TOOLS: ${{ inputs.tools || 'binaries' }}
      TARGET: ${{ inputs.target }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - uses: ./.github/actions/free-disk
      # Some tests have a network of their own, in a user namespace.
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      # The runner's Miniconda fetches the programs from conda-forge.
      - run: echo "$CONDA/condabin" >>"$GITHUB_PATH"
      - run: rustup toolchain install
      - uses: Swatinem/rust-cache@c19371144df3bb44fab255c43d04cbc2ab54d1c4 # v2.9.1
        with:
          workspaces: |
            . -> target
            chaos/rival -> ../../target/chaos/rival
      # Its folders are named by what they were built from, so an older cache is never wrong, only incomplete.
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: |
            ~/.cache/zen-fabric/*
            !~/.cache/zen-fabric/crates
          key: ${{ env.ZEN_TOOLS }}-${{ env.TARGET }}-${{ hashFiles('tools/**') }}
          restore-keys: ${{ env.ZEN_TOOLS }}-
      - run: .ci/run ${TARGET:+"$TARGET"}
