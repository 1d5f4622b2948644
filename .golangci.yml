# make lint reports govet, staticcheck and unused for all code, and the others for new code only.
version: "2"
run:
  build-tags: [e2e]
  timeout: 30m
linters:
  default: none
  enable: [copyloopvar, durationcheck, errcheck, errorlint, govet, ineffassign, misspell, staticcheck, unconvert, unused]
  settings:
    staticcheck: # its own defaults
      checks: [all, -QF*, -SA9003, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -ST1023]
  exclusions:
    presets: [std-error-handling]
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
  uniq-by-line: false
