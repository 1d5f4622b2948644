# ha-install: build, check, and try it on real hosts.
#
# What is expensive to make (the software of the lab, its box) is cached
# outside the checkout, in HA_INSTALL_CACHE.
SHELL := /bin/bash
VERSION := $(shell git describe --tags --always --dirty 2>/dev/null || echo development)
LDFLAGS := -s -w -X github.com/ha-install/ha-install/cmd.Version=$(VERSION)
STATICCHECK := honnef.co/go/tools/cmd/staticcheck@v0.8.2
export HA_INSTALL_CACHE ?= $(HOME)/.cache/ha-install
# sudo's own PATH lacks the directory that Go's page says to install it in. The
# cache has a Go where test/go.sh had to get one.
export PATH := $(HA_INSTALL_CACHE)/go/bin:$(PATH):/usr/local/go/bin
export GOTOOLCHAIN ?= auto
# Our modules are many and large; a machine with two cores needs no more at once.
export CGO_ENABLED := 0
# The same for programs, tests and the lab's software: what they share is
# compiled once.
export GOFLAGS := $(strip $(shell PATH=$(PATH) go env GOFLAGS 2>/dev/null) -trimpath)

LAB := go run ./test/lab/cmd/lab
# Bundles have packages for this machine's distribution, or for these.
DISTRIBUTIONS ?= $(HA_INSTALL_LAB_DISTRIBUTION)

.PHONY: help go build lint test test-packages test-workflows test-everywhere e2e e2e-long bench demo lab-up lab-down lab-ssh lab-status bundle deps clean

help: ## Show the targets
	@awk -F':.*## ' '/^[a-z0-9-]+:.*## /{printf "  %-12s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

go: # The rest cannot begin without it
	@./test/go.sh "$(HA_INSTALL_CACHE)"

build: go ## Build bin/ha-install
	go build -ldflags '$(LDFLAGS)' -o bin/ha-install ./cmd/ha-install

deps: go ## Install the packages that the tests and the lab use
	@./test/deps.sh tests lab

lint: go ## gofmt, go vet, staticcheck
	@unformatted=$$(gofmt -l cmd inventory provision templates test); \
	if [ -n "$$unformatted" ]; then echo "not gofmt-clean:"; echo "$$unformatted"; exit 1; fi
	go vet -tags e2e ./...
	go run $(STATICCHECK) -tags e2e ./...

test: go ## Unit, golden, architecture and in-process tests; no lab
	@./test/deps.sh tests
	@$(MAKE) --no-print-directory -j2 --output-sync=target test-packages test-workflows

# Most of them wait, for real etcds and sshds: more at once than there are cores, and
# those that wait longest first. Linking takes a third less without what debuggers read,
# and another tenth less where garbage is collected seldom.
test-packages:
	GOGC=400 go test -ldflags=-s -p $$((2 * $$(nproc))) ./test/etcdtest ./provision/host ./provision/kube ./provision/etcd $$(go list ./... | grep -v '/provision$$')

# Package provision, whose workflows are stopped at points and calls, by a false
# clock. What was tried is said; a failure is shown whole. Collecting garbage a quarter
# as often saves a tenth of the processor, for less than 1.3 GB of memory.
WORKFLOWS = log=$$(mktemp) && trap 'rm -f "$$log"' EXIT && \
	if GOGC=400 $(1) go test -ldflags=-s -timeout 60m -parallel $$((4 * $$(nproc))) ./provision -v $(2) >"$$log" 2>&1; then grep -E 'killed at|different calls|^ok' "$$log"; else grep -v '^=== ' "$$log"; exit 1; fi

# A sample of the points. The packages beside it, with real etcds and sshds, go
# first where cores are few.
test-workflows:
	@$(call WORKFLOWS,nice -n 15)

test-everywhere: ## The same with every workflow killed at every point: minutes
	@$(call WORKFLOWS,HA_INSTALL_EVERYWHERE=2,-run 'Anywhere|Fault|Killed|Reset')

bundle: ## Build the bundles of both Kubernetes releases, or of K8S=v1.36.3, from source, cached; DISTRIBUTIONS="bookworm noble"
	go run ./test/software $(if $(K8S),-k8s $(K8S),-all) $(addprefix -distribution ,$(DISTRIBUTIONS))

lab-up: deps bundle ## Bring up two balancers, three masters and a worker, bare
	$(LAB) up

lab-down: ## Remove the lab
	$(LAB) down

lab-status: ## Show the lab's hosts
	$(LAB) status

lab-ssh: ## Log in to a lab host: make lab-ssh HOST=cp-1
	$(LAB) ssh $(HOST)

# Nothing runs beside it: hosts that share a processor with other work answer
# late, and no write may fail where the suite says so.
e2e: build lab-up ## The suite on real hosts, and the report's page in a browser
	@./test/deps.sh browser
	@./test/suite.sh -timeout 70m ./test/e2e ./test/lab ./test/fault ./test/browser ./provision/boot ./templates/settings

e2e-long: build lab-up ## The suite, and the parts that are too long for each change
	go run ./test/software -k8s v1.36.1
	go run ./test/software -distribution bookworm -distribution noble -distribution trixie
	@./test/deps.sh browser
	@./test/suite.sh -timeout 180m ./test/e2e -long
	@./test/suite.sh -timeout 30m ./templates/settings -long

demo: deps build ## Bare hosts to a verified cluster, and a look around
	go run ./test/software
	$(LAB) up
	./test/demo.sh

bench: build lab-up ## Side by side with kubeadm by hand, in one run
	go run ./test/bench

clean: ## Remove what was built in the checkout
	rm -rf bin
