# `.ci/run` does the same by hand.
name: CI
on:
  push: { branches: [main] }
  pull_request:
  workflow_call:
permissions: { contents: read }
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      # The runner's Miniconda fetches Gitea.
      - run: echo "$CONDA/condabin" >>"$GITHUB_PATH"
      - run: .ci/run
