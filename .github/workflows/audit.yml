# Looks for advisories of RustSec that apply to Cargo.lock. It needs the internet, so `.ci/run` doesn't do it.
name: Audit
on:
  schedule: [{ cron: "17 5 * * 1" }]
  workflow_dispatch:
  workflow_call:
permissions: { contents: read }
jobs:
  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - run: cargo install cargo-audit --locked --version 0.23.0
      - run: cargo audit
