name: weekly
on:
  schedule: [{cron: "41 2 * * 0"}]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  conformance:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      # The compiled suite and its images need more disk than a runner promises.
      - run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      # The runner's Docker drops what is forwarded, also between the lab's hosts on their bridge.
      - run: sudo iptables -I FORWARD -i ha-lab0 -o ha-lab0 -j ACCEPT
      - run: sudo env "PATH=$PATH" make conformance-upstream
  patches:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
      issues: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: make patches
      - name: Propose them in one issue
        if: ${{ !cancelled() }} # one registry that fails must not hide the others
        run: |
          [ -s bin/patches.md ] || exit 0
          open=$(gh issue list --search "in:title $TITLE" --app github-actions --json number --jq '.[0].number // empty')
          if [ -n "$open" ]; then
            gh issue edit "$open" --body-file bin/patches.md
          else
            gh issue create --title "$TITLE" --body-file bin/patches.md
          fi
        env:
          GH_TOKEN: ${{ github.token }}
          TITLE: Test the releases that are newer than our pins
