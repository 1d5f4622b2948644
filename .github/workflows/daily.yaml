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
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      # The runner's Docker drops what is forwarded, also between the lab's hosts on their bridge.
      - run: sudo iptables -I FORWARD -i ha-lab0 -o ha-lab0 -j ACCEPT
      - run: sudo env "PATH=$PATH" make upstream
  # Each run searches with another seed. A failure is a finding, which need not come from the last commit.
  walks:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: make walks WALKS=500 FIRST="${GITHUB_RUN_ID}000"
  faults:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: HA_INSTALL_SEED="$GITHUB_RUN_ID" make test-everywhere
