# ha-install: build, check, and try it on real hosts.
#
# The lab's software and host image are slow to build. They are cached outside
# the checkout, in HA_INSTALL_CACHE.
SHELL := /bin/bash
VERSION := $(shell git describe --tags --always --dirty 2>/dev/null || echo development)
MODULE := github.com/ha-install/ha-install
LDFLAGS := -s -w -X $(MODULE)/cmd/verb.Version=$(VERSION) -X $(MODULE)/cmd/verb.commit=$(shell git rev-parse HEAD 2>/dev/null)
# Only code that is newer gets the newer linters.
LINTED_SINCE := a6eb37d
export HA_INSTALL_CACHE ?= $(HOME)/.cache/ha-install
# sudo's PATH lacks /usr/local/go/bin. test/go.sh may install Go in the cache.
export PATH := $(HA_INSTALL_CACHE)/go/bin:$(PATH):/usr/local/go/bin:$(HA_INSTALL_CACHE)/helm/bin
export GOTOOLCHAIN ?= auto
export CGO_ENABLED := 0
# Programs, tests and the lab's software share flags, and so share the build cache. The compiler writes no
# debugging data, which the linker would drop, and takes one thread, as other packages keep the cores busy.
export GOFLAGS := $(strip $(shell PATH=$(PATH) go env GOFLAGS 2>/dev/null) -trimpath '-gcflags=all=-dwarf=false -c=1')

# The browser driver and the terminal emulator are a separate module.
VIEWERS := test/helper/viewers/tools
# The packages that have tests on the simulator. Those of test/walk run whole sequences of verbs.
SIMULATED := $(patsubst %/,./%,$(sort $(dir $(shell find provision -name '*_sim_test.go'))))
SEQUENCES := ./test/walk
# Go's compiler and analyzers need up to a third less CPU time if they collect garbage less often.
LESS_GC := GOGC=400 GOMEMLIMIT=4GiB
LAB := go run ./test/lab/cmd/lab
RECORD := go run ./test/tool/record/cmd/record
# Bundles have packages for this machine's distribution, or for these.
DISTRIBUTIONS ?= $(HA_INSTALL_LAB_DISTRIBUTION)

.PHONY: help go browser build lint vulncheck test test-packages test-workflows test-rest test-everywhere walks e2e e2e-long e2e-overdue conformance bench demo lab-up lab-down lab-ssh lab-status bundle tenants deps clean

help: ## Show the targets
	@awk -F':.*## ' '/^[a-z0-9-]+:.*## /{printf "  %-12s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

go: # Install Go if it is missing
	@./test/go.sh "$(HA_INSTALL_CACHE)"

# The masters run the program for their timers. A build for another platform shares nothing with ours, and takes minutes.
ARCHES ?= amd64 arm64
BUILD_FOR_MASTERS = for arch in $(1); do [ "$$(go env GOOS)/$$(go env GOARCH)" = linux/$$arch ] || \
	GOOS=linux GOARCH=$$arch $(LESS_GC) ./test/heartbeat.sh "compiling the program for $$arch masters" \
	go build -ldflags '$(LDFLAGS)' -o bin/ha-install-linux-$$arch ./cmd/ha-install || exit; done

.PHONY: program lab-program
build: program ## Build bin/ha-install, and beside it the programs for the masters; ARCHES="amd64 arm64"
	@$(call BUILD_FOR_MASTERS,$(ARCHES))

program: go ## Build only bin/ha-install
	$(LESS_GC) ./test/heartbeat.sh "compiling the program" go build -ldflags '$(LDFLAGS)' -o bin/ha-install ./cmd/ha-install

lab-program: program # The lab's masters have this machine's architecture, so on Linux they run bin/ha-install
	@$(call BUILD_FOR_MASTERS,$$(go env GOARCH))

.PHONY: smoke cross release sign image test-release upstream conformance-upstream patches
smoke: program ## Run the program on this machine, without any host
	bin/ha-install version
	bin/ha-install init --shape three | bin/ha-install validate -

# This only checks types, because cross builds take minutes. test-release links them all.
cross: go ## Type-check the program for every platform of a release
	$(LESS_GC) go run -ldflags=-s ./test/tool/typecheck ./cmd/ha-install linux/amd64 linux/arm64 darwin/amd64 darwin/arm64

release: go ## Archives, packages, SBOMs and sums in bin/release; PLATFORMS="linux/amd64 darwin/arm64"
	go run -ldflags=-s ./test/tool/release $(PLATFORMS)

COSIGN ?= go run github.com/sigstore/cosign/v3/cmd/cosign@v3.1.7
sign: go ## Sign the sums in bin/release, by default without a key; SIGN_FLAGS go to cosign
	$(COSIGN) sign-blob --yes $(SIGN_FLAGS) --bundle bin/release/SHA256SUMS.sigstore.json bin/release/SHA256SUMS

IMAGE ?= localhost/ha-install:$(VERSION)
image: ## A container image of the Linux programs in bin/release; IMAGE=NAME:TAG BASE=IMAGE
	@./test/deps.sh image
	@if buildah manifest exists $(IMAGE); then buildah manifest rm $(IMAGE); fi
	buildah build --manifest $(IMAGE) --file $(CURDIR)/test/release/Containerfile $(addprefix --build-arg BASE=,$(BASE)) \
		$(foreach arch,amd64 arm64,$(if $(wildcard bin/release/*_linux_$(arch).tar.gz),--platform linux/$(arch))) bin/release

test-release: go ## Release the last commit twice, compare, install and run it; needs root; takes PLATFORMS
	@./test/deps.sh release
	go test -tags e2e -count=1 -timeout 90m -v ./test/tool/release -platforms '$(PLATFORMS)'

deps: go ## Install the packages that the tests and the lab use
	@./test/deps.sh tests lab

.PHONY: lab-deps
lab-deps: go
	@./test/heartbeat.sh "installing the lab's packages" ./test/deps.sh lab

lint: go ## gofmt, vet and staticcheck; more linters on new code; the workflows
	@./test/deps.sh lint
	@unformatted=$$(gofmt -l cmd inventory provision templates test); \
	if [ -n "$$unformatted" ]; then echo "not gofmt-clean:"; echo "$$unformatted"; exit 1; fi
	$(LESS_GC) ./test/lint.sh $(LINTED_SINCE) $(VIEWERS)

# govulncheck exits with 3 if it finds something, and with 1 if it cannot look.
vulncheck: go ## Known vulnerabilities in the code that the program calls; needs Go's database
	GOBIN=$(HA_INSTALL_CACHE)/govulncheck go install golang.org/x/vuln/cmd/govulncheck@v1.11.0
	@$(HA_INSTALL_CACHE)/govulncheck/govulncheck $(if $(VULNDB),-db $(VULNDB)) ./cmd/ha-install || { code=$$?; \
		[ $$code = 3 ] || echo "Nothing was checked. If the database cannot be reached, name a copy: make vulncheck VULNDB=file:///DIR" >&2; exit $$code; }

test: go ## Unit, golden, architecture and in-process tests, with a few kills of most workflows; no lab
	@./test/deps.sh tests
	@$(MAKE) --no-print-directory -j2 --output-sync=target test-packages test-workflows

# These tests of provision/backup/copies first compile an S3 server, for longer than most packages run. test-rest has them.
WITH_S3 := ^TestS3$$|^TestOfTwoUploadsWithOneName|^TestALateUploadLeaves

# These tests mostly wait for real etcd and sshd processes, so run more packages than
# cores, slowest first. -s cuts link time by a third, and GOGC=400 by another tenth.
# Vet is off because make lint runs it, and the two runs would share no results.
test-packages:
	GOGC=400 go test -vet=off -ldflags=-s -timeout 60m -skip '$(WITH_S3)' -p $$((2 * $$(nproc))) ./test/etcdtest ./provision/remote/sshhost ./provision/kube ./provision/etcd/quorum \
		$$(go list ./... | sed 's|^$(MODULE)|.|' | grep -vxF $(addprefix -e ,$(SIMULATED) $(SEQUENCES)))

# The simulator interrupts workflows at cut points and calls, on a fake clock. Print
# a summary, or on failure all but the passes. GOGC=400 saves a tenth of the CPU time and
# needs less than 1.3 GB of memory. The simulated hosts' many handshakes do without post-quantum keys.
WORKFLOWS = log=$$(mktemp) && trap 'rm -f "$$log"' EXIT && \
	if GOGC=400 GODEBUG=tlsmlkem=0 $(1) go test -vet=off -ldflags=-s -timeout 60m -parallel $$((4 * $$(nproc))) $(2) -v >"$$log" 2>&1; then grep -E 'killed at|different calls|^ok' "$$log"; else grep -vE '^=== |^ *--- PASS|killed at [0-9]+ of|reading response body' "$$log"; exit 1; fi

# What make test skips and test-rest runs: the tests that need more than about 3.5 s of CPU time, and the subtest "rest"
# of scenario.Workflow.Everywhere. One pattern selects both, so a test that it does not match is still in make test.
LONGEST := ResumedJoin|TwoHundredHosts|EveryFieldOfItsInventory|NoAddonStands|Addons.*OnlyWithConsent|LivingAutoscaler|LeftPending
LONGEST := $(LONGEST)|UpgradeOfAnAdopted|UpgradeWhoseScript|DriftIsShown|PlanOfAnUpgradeIsWhat|EveryTurnWaits|CheckedBeforeJoins
LONGEST := $(LONGEST)|DamagedFilesAreIssued|TimerLastsAsLong|TrustsEveryCertificate|EveryModeFollows|TheOldIPv6VIP
LONGEST := $(LONGEST)|DrillKilled|DrillRunsEvery|BackupThroughEveryFault|EveryVerbWorksFromFarAway|AnEmptyCredential
LONGEST := $(LONGEST)|RoundTripsOfEachRepair|MasterFileRollsOut|BadMasterFileStops|RolloutOverwritesNoEdit|KilledRolloutLeftDown
LONGEST := $(LONGEST)|SoftwareOfAnEarlierProgram|BringNoNewerSoftware|OldestTestedRelease|DefaultsThatHitNothing
REST := $(LONGEST)|StoppedAnywhere/^rest$$|StoppedAnywhere/./^rest$$

# A sample of the cut points, at a lower priority so that tests with real servers go first.
# Each commit that changes the workflows gets another sample.
HA_INSTALL_SAMPLE ?= $(shell git rev-parse --short=8 HEAD:provision 2>/dev/null)
test-workflows:
	@echo "the kill points are those of HA_INSTALL_SAMPLE=$(HA_INSTALL_SAMPLE)"
	@$(call WORKFLOWS,HA_INSTALL_SAMPLE=$(HA_INSTALL_SAMPLE) nice -n 5,$(SIMULATED) -skip '$(REST)')

test-rest: go ## What make test leaves to CI: more kills, the other faults, the longest tests, sequences of verbs, and S3
	@./test/deps.sh tests
	@echo "the kill points are those of HA_INSTALL_SAMPLE=$(HA_INSTALL_SAMPLE)"
	@$(call WORKFLOWS,HA_INSTALL_SAMPLE=$(HA_INSTALL_SAMPLE),$(SIMULATED) -run '$(REST)')
	@$(call WORKFLOWS,HA_INSTALL_SAMPLE=$(HA_INSTALL_SAMPLE),$(SEQUENCES))
	GOGC=400 go test -vet=off -ldflags=-s -timeout 60m -run '$(WITH_S3)' ./provision/backup/copies

test-everywhere: ## The simulator's tests, with every workflow killed at every point: minutes
	@$(call WORKFLOWS,HA_INSTALL_EVERYWHERE=2,$(SIMULATED) $(SEQUENCES))

WALKS ?= 300
walks: go ## Random sequences of verbs and faults on the simulator; WALKS=300 FIRST=seed MOVES=8
	GOGC=400 GODEBUG=tlsmlkem=0 go test -vet=off -ldflags=-s -count=1 -timeout 0 ./test/walk -run TestRandomWalks \
		-walks $(WALKS) -first $(or $(FIRST),$$(date +%s)) -moves $(or $(MOVES),8)

bundle: deps ## Compile the lab's mirror and a bundle, cached; K8S=v1.36.8 DISTRIBUTIONS="bookworm noble"
	go run ./test/lab/software $(if $(K8S),-tested 0 -k8s $(K8S)) $(addprefix -distribution ,$(DISTRIBUTIONS))

tenants: deps ## Compile the lab's database, its operator and its storage, cached
	go run ./test/lab/software -tenants

lab-up: deps bundle ## Bring up two balancers, three masters and a worker, bare
	$(LAB) up

lab-down: ## Remove the lab
	$(LAB) down

lab-status: ## Show the lab's hosts
	$(LAB) status

lab-ssh: ## Log in to a lab host: make lab-ssh HOST=cp-1
	$(LAB) ssh $(HOST)

browser: go # Compile the driver now, not during a timed test
	@./test/deps.sh browser
	@go tool -C $(VIEWERS) -n chromium >/dev/null

# Run nothing else at the same time: busy cores delay the hosts, and the suite
# asserts that no write fails.
e2e: lab-program browser lab-up ## The quick suite in containers: an install, a lost master, replace, recover and upgrade
	@./test/suite.sh -timeout 45m ./test/e2e -run TestCluster

# See test/e2e/suites_test.go. Each suite starts from any state of the lab, and may take an hour.
SUITES := core lab network restarts sequences walks keys years failures recovery members five-masters installs hosts adopt layouts routed routed-dual-stack routed-ipv6 endpoint endpoint-modes dual-stack ipv6-only add-ipv6 cilium cilium-repairs to-cilium upgrades versions released upgrade-faults upgrade-kills lived-in causes calls decay no-false-alarm no-false-eviction planned-work sick log unattended left-alone leavers declaration tenants application shapes maintenance addresses manual far far-verbs transfers weight weight-planned machines kernel defaults greedy-pods arm64 conformance settings
SOFTWARE_members := -distribution bookworm -distribution noble -distribution trixie
SOFTWARE_maintenance := $(SOFTWARE_members)
SOFTWARE_addresses := -cilium
SOFTWARE_hosts := -tested 3
SOFTWARE_adopt := -tested 4
SOFTWARE_planned-work := -tested 2
SOFTWARE_upgrades := -tested 2
SOFTWARE_versions := -tested 4 -k8s earlier-patch -k8s newest
SOFTWARE_upgrade-faults := -tested 2
SOFTWARE_upgrade-kills := -tested 2
SOFTWARE_routed := -tested 2
SOFTWARE_ipv6-only := -tested 2
SOFTWARE_dual-stack := -tested 2
SOFTWARE_routed-dual-stack := -tested 2
SOFTWARE_cilium := -tested 2 -cilium
SOFTWARE_cilium-repairs := -cilium
SOFTWARE_released := -tested 2 -released
SOFTWARE_left-alone := -released
SOFTWARE_to-cilium := -cilium
SOFTWARE_tenants := -tested 2 -released
SOFTWARE_application := -tested 2 -application
SOFTWARE_shapes := -tested 2 -application
SOFTWARE_years := -tested 3
SOFTWARE_far-verbs := -tested 2
SOFTWARE_transfers := -tested 3
SOFTWARE_kernel := -tested 2
SOFTWARE_arm64 := -arm64
SOFTWARE_conformance := -conformance
SOFTWARE_settings := -tested 4

e2e-long: lab-program browser lab-up tenants ## Every long suite in turn; SUITES="upgrades tenants" selects some
	@$(MAKE) --no-print-directory -k -j1 $(addprefix suite-,$(SUITES))

MINUTES ?= 120
e2e-overdue: go ## The long suites that are most overdue, for MINUTES=120
	@due=$$($(RECORD) overdue $(MINUTES) $(SUITES)) || exit; \
	if [ -z "$$due" ]; then echo "No suite is overdue that fits into $(MINUTES) minutes."; else $(MAKE) --no-print-directory e2e-long SUITES="$$due"; fi

.PHONY: evidence
evidence: go ## Write test/evidence.md, the table of what is tested, from the record of the suites
	$(RECORD) page

.PHONY: emulator
suite-machines suite-kernel suite-defaults suite-greedy-pods suite-arm64: emulator
emulator:
	@./test/deps.sh machines

.PHONY: newcomer
newcomer: deps lab-program emulator ## The lab and one master inside an emulated Debian 13, with cgroup v2 and AppArmor
	bundle=$$(go run ./test/lab/software -distribution trixie) && $(LAB) newcomer "$$bundle"

suite-lab:
	@$(RECORD) run lab ./test/suite.sh -timeout 60m ./test/lab ./test/lab/fault ./test/e2e/browser ./provision/backup/boot

suite-settings:
	go run ./test/lab/software $(SOFTWARE_settings)
	@$(RECORD) run settings ./test/suite.sh -timeout 60m ./templates/settings -long

suite-%:
	go run ./test/lab/software $(SOFTWARE_$*)
	@$(if $(FOCUS),,$(RECORD) run $*) ./test/suite.sh -timeout 60m ./test/e2e -suite $* -focus '$(or $(FOCUS),.)' $(if $(filter core,$*),,-run TestCluster)

conformance: lab-program lab-up ## Kubernetes' conformance suite on a new cluster; FOCUS=REGEXP selects tests
	@$(MAKE) --no-print-directory suite-conformance

demo: lab-deps lab-program ## Bare hosts to a verified cluster, and a look around
	@if bin/ha-install versions; then \
		HA_INSTALL_LAB_SOFTWARE=upstream $(LAB) up && ./test/demo.sh; \
	else \
		echo "upstream cannot be reached: compiling its software into a local mirror"; \
		$(LAB) up & ./test/heartbeat.sh "compiling the mirror" go run ./test/lab/software true; compiled=$$?; \
		wait $$! && [ $$compiled = 0 ] && go run ./test/lab/software ./test/demo.sh; \
	fi

upstream: lab-deps lab-program ## An install, a drill, an upgrade and a restore, with upstream's own software; needs internet
	./test/upstream.sh

conformance-upstream: lab-deps lab-program ## The conformance suite, with upstream's own software and test images; needs internet
	bin/ha-install versions
	go run ./test/lab/software -conformance
	HA_INSTALL_LAB_SOFTWARE=upstream ./test/suite.sh -timeout 3h ./test/e2e -suite conformance -focus '$(or $(FOCUS),.)' -run TestCluster

patches: program ## Write the releases that are newer than our pins to bin/patches.md; needs internet
	@./test/deps.sh patches
	set -o pipefail; bin/ha-install versions -o json | \
		jq -r '.upstream[] | select(.newest and .newest != .tested) | "- [ ] Kubernetes \(.newest); tested is \(.tested // "no release of that minor")"' | tee bin/patches.md
	set -o pipefail; ./test/go-patch.sh | tee -a bin/patches.md
	set -o pipefail; go run ./test/tool/patches | tee -a bin/patches.md

bench: lab-program lab-up ## Side by side with kubeadm by hand, in one run
	go run ./test/lab/software -tested 3 -released
	go run ./test/bench

clean: ## Remove what was built in the checkout
	rm -rf bin
