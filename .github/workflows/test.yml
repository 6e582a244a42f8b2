# The quick tests. .ci/run has the other checks.
name: test

on:
  push:
    branches: [ main ]
  pull_request:

permissions:
  contents: read

jobs:
  quick:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        debian: [ 12, 13 ]
    container:
      image: debian:${{ matrix.debian }}
      # The simulator and some tests create namespaces.
      options: --init --privileged
    steps:
      - uses: actions/checkout@v4
      - run: ./quickstart test
