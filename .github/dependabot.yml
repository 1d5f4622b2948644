version: 2
updates:
  - package-ecosystem: gomod
    directory: /
    schedule: {interval: weekly}
    groups:
      kubernetes: {patterns: ["k8s.io/*"]}
      others: {patterns: ["*"]}
    ignore: # a new minor needs the checklist in CONTRIBUTING.md
      - {dependency-name: "k8s.io/*", update-types: ["version-update:semver-minor"]}
  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: weekly}
