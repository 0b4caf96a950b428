name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        node: ['26.0.0', '26']
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: ${{ matrix.node }}
      - run: npm ci
      - run: npm test
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: test-logs-node-${{ matrix.node }}
          path: /tmp/funknode-test-logs-*

  gate:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    # The tests use Debian 12's packages as peers, and create network and mount namespaces.
    container:
      image: node:26-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          # test/compat builds released versions from the history.
          fetch-depth: 0
          persist-credentials: false
      # Git refuses to work in a checkout that belongs to another user.
      - run: chown -R root:root . "$HOME"
      - run: .ci/run
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: test-logs
          path: /tmp/funknode-test-logs-*
