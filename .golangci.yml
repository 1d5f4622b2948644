# make lint runs these on new code only. It runs go vet and staticcheck itself, on all code.
version: "2"
run:
  build-tags: [e2e]
  timeout: 15m
linters:
  default: none
  enable: [copyloopvar, durationcheck, errcheck, errorlint, ineffassign, misspell, unconvert]
  exclusions:
    presets: [std-error-handling]
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
