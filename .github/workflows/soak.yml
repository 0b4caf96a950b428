name: Soak

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  soak:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    # The tests use Debian 12's packages as peers, and create network and mount namespaces.
    container:
      image: node:20-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          # test/compat builds released versions from the history.
          fetch-depth: 0
          persist-credentials: false
      # Git refuses to work in a checkout that belongs to another user.
      - run: chown -R root:root . "$HOME"
      - run: .ci/soak --minutes 120
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: test-logs
          path: /tmp/funknode-test-logs-*
