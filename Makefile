# Development targets. Those with two hash signs are the everyday ones, which `make` lists.
# They add no compiler flags, so all of them and plain `go` commands share one build cache.

.PHONY: help dev demo build test test-on check check-rest console reference recipes pictures publish race unmarked newer-go soak soak-tests sim sim-gate saga-gate benchmarks peers life flood failover postgres setup tools dist release-test release-changes dist-test
.PHONY: lint lint-code lint-modules lint-tools lint-console

help:
	@awk -F ':.* \043\043 ' 'NF == 2 { printf "make %-6s %s\n", $$1, $$2 }' Makefile
	@echo "docs/developers/development.md has the other targets."

dev: postgres build ## run Postgres, NATS, the relay, the console and an example shop
	bin/jetmesh dev

demo: postgres build ## the same with a larger example, and failures to look at
	bin/jetmesh dev --demo

# The binary knows its commit, whatever GOFLAGS says.
build: ## build bin/jetmesh
	go build -buildvcs=auto -o bin/jetmesh ./cmd/jetmesh

console: # the bundle of the web console, from its source
	scripts/console.sh

reference: postgres # the lists of settings, metrics, log lines and doctor's checks in docs/reference, from the code
	UPDATE_REFERENCE=1 go test -tags full -count 1 -run ^TestReferenceOf ./cmd/jetmesh/internal/cli ./internal/diagnose/doctor ./internal/repotest

recipes: # the code in examples/recipes that ent, sqlc and protobuf generate
	go -C examples/recipes generate ./...

pictures: postgres build # those of the console in docs/pictures, of a demo that runs for some minutes
	@scripts/chromium.sh
	mkdir -p docs/pictures
	go -C tools/dev run ./pictures ../../bin/jetmesh ../../docs/pictures

publish: # a release for others to import: make publish MODULE=github.com/acme/jetmesh VERSION=v0.5.0 TO=URL|folder; with the whole test suite: FULL=1
	@go -C tools/dev build -o ../../bin/publish ./publish
	@bin/publish $(if $(FULL),-full) -module '$(MODULE)' -version '$(VERSION)' -to '$(TO)'

# tools/dev and examples/recipes are modules of their own, so that users of jetmesh do not depend on chromedp or GORM. A workspace lets
# one go command run on all three modules. Tests do not inherit GOWORK, because some of them run the go command in other modules.
WORKSPACE := GOWORK='$(CURDIR)/tools/dev/go.work'
# setup has installed the programs that tests need, so a test that misses one fails instead of skipping.
WORKSPACE_TEST := go test -exec 'env -u GOWORK JETMESH_TEST_NO_SKIP=1'
ALL := ./... ./tools/dev/... ./examples/recipes/...

LINTS := lint-code lint-modules lint-tools lint-console

# GOGC trades memory for processor time.
race unmarked $(LINTS) sim sim-gate saga-gate tools release-test: export GOGC ?= 400

# GOTEST runs tests of both tiers. They often wait for servers, so four of a package run at once. Lint has vetted them. Their binaries
# have no symbols, which saves a third of the linker's time. With -o, go keeps the binaries, and links one again only if its code has changed.
GOTEST := $(WORKSPACE) scripts/scratch.sh $(WORKSPACE_TEST) -tags full -vet=off -ldflags='-s -w' -count 1 -parallel 4 -timeout 25m

# The packages among $(1) that have tests. Those need folder names that differ, since -o names each binary after its folder.
tested = $(or $(shell $(WORKSPACE) go list -tags full -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' $(1)),$(error no tests in $(1)))

ifeq ($(PKG)$(RUN),)
test: postgres ## run the quick tests; any other with PKG=./outbox/... RUN=Replay
	go test $(strip $(FLAGS) ./...)
else
test: setup
	$(GOTEST) -o .cache/tests/ -p 3 $(if $(RUN),-run '$(RUN)') $(FLAGS) $(call tested,$(or $(PKG),$(ALL)))
endif

test-on: # the quick tests on other servers: make test-on POSTGRES=/usr/lib/postgresql/13/bin NATS=2.12.6
	@scripts/test-on.sh '$(POSTGRES)' '$(NATS)' $(FLAGS)

check: test ## run the quick tests, lint and all other tests; needs Node 20
	@$(MAKE) --no-print-directory check-rest

# The race detector slows the tests' NATS servers. Beside the other tests, they would miss the product's timeouts.
check-rest:
	@$(MAKE) --no-print-directory -j 3 lint setup
	@$(MAKE) --no-print-directory unmarked
	@$(MAKE) --no-print-directory -j 2 race tools newer-go release-changes

# Tests in which goroutines share most are marked with //test:race.
MARKED = ^($(shell scripts/marked.sh test:race | paste -s -d '|' -))$$

# The race detector needs a build of its own. Without inlining and debug information, that takes 60 % of the time.
race: setup # the marked tests, with the race detector
	@$(GOTEST) -o .cache/race/ -p 2 -race '-gcflags=work=-l -dwarf=false' -run '$(MARKED)' $(FLAGS) ./outbox $(shell scripts/marked.sh -d test:race)

# Packages start in this order, so that no long one is left to run alone.
SLOWEST := ./cmd/jetmesh ./cmd/jetmesh/internal/cli ./cmd/jetmesh/scenarios/... ./outbox/scenarios/... ./outbox ./tools/dev/consoletest ./admin ./mesh ./internal/lab/drill ./internal/lab/sim ./outbox/internal/... ./saga/... ./webhook/... ./admin/...

unmarked: setup # all other tests
	@$(GOTEST) -o .cache/tests/ -p 3 -skip '$(MARKED)' $(FLAGS) $(call tested,$(SLOWEST) $(ALL))

# A module of its own, so that what it is built of is no dependency of jetmesh.
tools: # the tests of the program that builds releases, of the manifests, and of the program that writes the benchmarks
	go -C tools test -vet=off -count 1 ./...
	go -C $(PEERS) test -vet=off -count 1 ./...

DURATION ?= 20m
SEED ?= 1
CLUSTER ?= 1

soak: setup ## run the drill, which kills real processes: DURATION=20m SEED=1 CLUSTER=3
	go run ./internal/lab/drill/cmd -duration $(DURATION) -seed $(SEED) -cluster $(CLUSTER)

soak-tests: setup # the tests that take long
	$(WORKSPACE) $(WORKSPACE_TEST) -tags full,soak -run Soak -timeout 1h -count 1 -v $(ALL)

SIM := scripts/scratch.sh go -C internal/lab/sim test -tags full -vet=off -count 1 -timeout 0

# HISTORY=file runs one history, with its logs.
sim: postgres ## run random histories on fake time: DURATION=10m WITH=flows,kills
	@$(SIM) $(if $(HISTORY),-run TestHistory -history '$(abspath $(HISTORY))',-run TestSearch -duration $(DURATION) -with '$(WITH)') $(FLAGS)

sim-gate: postgres # puts each old fault back, and demands that its history fails; some of them: RUN=pause
	@$(SIM) -run TestGate -gate '$(or $(RUN),.)' $(FLAGS)

saga-gate: setup # removes one element of the saga protocol at a time; the tests must find each out
	go run ./internal/lab/sagagate

RUNS ?= 5
EVENTS ?= 100000

# A module of its own, so that jetmesh does not depend on the other libraries.
PEERS := internal/lab/bench/peers

benchmarks: postgres # the figures and the chart of docs/reference/benchmarks.md and README.md, in about an hour; some again: PARTS=cost,chart
	go -C $(PEERS) run ./benchmarks -parts '$(or $(PARTS),all)' $(FLAGS)

peers: postgres # what others reach on this machine: make peers RUNS=5 EVENTS=100000
	go -C $(PEERS) run . -runs $(RUNS) -events $(EVENTS) $(FLAGS)

flood: postgres # how long quiet tenants wait behind a flood, in about 8 minutes; some cases: make flood FLAGS='-only written,webhooks'
	go -C $(PEERS) run ./flood $(FLAGS)

life: postgres # what an event costs beside a River job, in about 5 minutes; the highest rate that holds: make life FLAGS=-highest
	go -C $(PEERS) run ./life $(FLAGS)

failover: postgres # how long events wait while NATS servers restart or die, in about 3 minutes: make failover FLAGS='-faults kill'
	go run ./internal/lab/bench/outage $(FLAGS)

# The modules that jetmesh and its tests are built from, with their versions.
VERSIONS := go list -deps -test -tags full,soak -f '{{.Module}}' ./... | sort -u

lint: $(LINTS) ## check the Go code and the console; needs Node 20

lint-code:
	@test -z "$$(gofmt -l . | tee /dev/stderr)" || { echo "run gofmt -w on these files" >&2; exit 1; }
	$(WORKSPACE) go vet -tags full,soak $(ALL)
	$(WORKSPACE) go tool staticcheck -tags full,soak $(ALL)
	go -C $(PEERS) vet ./...
	@$(WORKSPACE) go run ./tools/dev/lint $$(find . -name '*.go' ! -path '*/.*' ! -path '*/node_modules/*')

lint-modules:
	for module in . tools tools/dev examples/recipes $(PEERS); do go -C $$module mod tidy -diff || exit 1; done
	@test "$$($(VERSIONS))" = "$$($(WORKSPACE) $(VERSIONS))" || { echo "tools/dev or examples/recipes raises a version that go.mod requires: use the same in all" >&2; exit 1; }

lint-tools:
	go -C tools vet ./...
	cd tools && "$$(go -C dev tool -n staticcheck)" ./...

lint-console: setup
	scripts/console.sh -check

postgres:
	@scripts/postgres.sh

setup: postgres # what the tests run
	@scripts/pgbouncer.sh
	@scripts/prometheus.sh
	@scripts/chromium.sh
	@scripts/examples.sh
	@scripts/receivers.sh
	@scripts/console.sh -packages

# A Go whose standard library has no known vulnerability that jetmesh reaches; make dist fails if that is no longer so.
DIST_GO ?= go1.27.3

dist: release-test # archives, packages and images of the committed state in dist/: make dist VERSION=v0.5.0
	GOTOOLCHAIN=$(DIST_GO) go -C tools run ./release -version "$(VERSION)" $(FLAGS)

release-test: setup # builds this machine's archive, image and deb, installs and runs them
	rm -rf .cache/dist
	GOTOOLCHAIN=$(DIST_GO) go -C tools run ./release -snapshot -version v0.0.1 -only archive,deb,image -platforms $(shell go env GOOS)/$(shell go env GOARCH) -out ../.cache/dist
	JETMESH_TEST_DIST=$(CURDIR)/.cache/dist $(GOTEST) ./deploy

# A release takes minutes to build, with a second toolchain. So check skips it if it has passed with the same inputs, either in this
# clone or as recorded in tools/release.sum.
release-changes:
	@inputs=$$(scripts/release-inputs.sh $(DIST_GO)) && grep -qsx "$$inputs" tools/release.sum .cache/release.sum || \
		{ $(MAKE) --no-print-directory release-test && echo "$$inputs" >.cache/release.sum && \
		echo "To spare others the release's test, copy .cache/release.sum to tools/ and commit it."; }

# Shapes follow encoding/json, which differs between the oldest Go that users may have and the one that builds releases.
newer-go:
	GOTOOLCHAIN=$(DIST_GO) CGO_ENABLED=0 go test -tags full -vet=off -count 1 ./internal/jsonx/...

dist-test: setup # the same with what is in dist/
	JETMESH_TEST_DIST=$(CURDIR)/dist $(GOTEST) -v ./deploy
