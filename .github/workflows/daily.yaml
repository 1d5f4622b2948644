name: daily
on:
  schedule: [{cron: "17 3 * * *"}]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  upstream:
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
      # The runner's Docker drops what is forwarded, also between the lab's hosts on their bridge.
      - run: sudo iptables -I FORWARD -i ha-lab0 -o ha-lab0 -j ACCEPT
      - run: sudo env "PATH=$PATH" make upstream
