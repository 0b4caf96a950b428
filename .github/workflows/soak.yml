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
    # A file that starts just before the soak's own limit can take another hour.
    timeout-minutes: 200
    strategy:
      fail-fast: false
      matrix:
        part: [1/4, 2/4, 3/4, 4/4]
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
      - run: .ci/soak --part ${{ matrix.part }} --minutes 120
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: test-logs-${{ strategy.job-index }}
          path: /tmp/funknode-test-logs-*
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: comparison
          path: dist/comparison.txt
          # Only one part runs the comparison.
          if-no-files-found: ignore
