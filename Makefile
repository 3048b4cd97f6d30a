# Development targets. Those with two hash signs are the everyday ones, which `make` lists.

# With one set of flags, all targets and all clones share their compiled packages.
export GOFLAGS := $(filter-out -trimpath,$(shell go env GOFLAGS)) -trimpath

.PHONY: help dev demo build test test-on check check-slow check-release test-report console reference recipes pictures publish race quick-files full lab slow newer-go soak soak-tests sim sim-gate saga-gate benchmarks peers life flood order failover postgres test-postgres setup tools dist release-test dist-test
.PHONY: lint lint-code lint-modules lint-tools lint-console

help:
	@awk -F ':.* \043\043 ' 'NF == 2 { printf "make %-6s %s\n", $$1, $$2 }' Makefile
	@echo "docs/developers/development.md has the other targets."

dev: postgres build ## run Postgres, NATS, the relay, the console and an example shop
	@echo "Starting Postgres, NATS and the example shop."
	bin/jetmesh dev

demo: postgres build ## the same with a larger example, and failures to look at
	bin/jetmesh dev --demo

# The binary knows its commit, whatever GOFLAGS says.
build: ## build bin/jetmesh
	@echo "Building bin/jetmesh. A first build downloads and compiles all dependencies, which takes minutes."
	@go build -buildvcs=auto -o bin/jetmesh ./cmd/jetmesh

console: # the bundle of the web console, from its source
	scripts/console.sh

reference: postgres # the lists of commands, settings, metrics, log lines and doctor's checks in docs/reference, from the code
	UPDATE_REFERENCE=1 go test -tags full -count 1 -run ^TestReferenceOf ./cmd/jetmesh/internal/cli ./internal/diagnose/doctor ./internal/lab/repotest

recipes: # the code in examples/recipes that ent, sqlc and protobuf generate
	go -C examples/recipes generate ./...

pictures: postgres build # those of the console in docs/pictures, of a demo that runs for some minutes
	@scripts/chromium.sh
	mkdir -p docs/pictures
	go -C tools/dev run ./pictures ../../bin/jetmesh ../../docs/pictures

publish: # a release for others to import: make publish MODULE=github.com/acme/jetmesh VERSION=v0.9.0 TO=URL|folder; with the whole test suite: FULL=1
	@go -C tools/dev build -o ../../bin/publish ./publish
	@bin/publish $(if $(FULL),-full) -module '$(MODULE)' -version '$(VERSION)' -to '$(TO)'

# tools/dev and examples/recipes are modules of their own, so that users of jetmesh do not depend on chromedp or GORM. A workspace lets
# one go command run on all three modules.
WORKSPACE := GOWORK='$(CURDIR)/tools/dev/go.work'
ALL := ./... ./tools/dev/... ./examples/recipes/...

LINTS := lint-code lint-modules lint-console

# GOGC trades memory for processor time.
test race full lab slow soak-tests $(LINTS) lint-tools sim sim-gate saga-gate tools release-test: export GOGC ?= 400

test-report:
	@go -C tools/dev build -o ../../bin/testreport ./testreport

part = -exec "'$(CURDIR)/scripts/run-tests.sh' $(1)"

# gotest runs the part $(1) of the tests of both tiers; the target $(2) repeats a failure. The tests often wait for servers, so four of a
# package run at once. Lint has vetted them. Their binaries have no symbols, which saves a third of the linker's time. With -o, go keeps
# the binaries, and links one again only if its code has changed.
gotest = $(WORKSPACE) scripts/scratch.sh bin/testreport -repeat 'make $(2)' -times .cache/times/$@ \
	go test -json $(call part,$(1)) -tags full -vet=off -ldflags='-s -w' -count 1 -parallel 4 -timeout 40m

TESTED := -f '{{if or .TestGoFiles .XTestGoFiles .Error}}{{.ImportPath}}{{end}}'

# The packages among $(1) that have tests. Those need folder names that differ, since -o names each binary after its folder.
tested = $(or $(shell $(WORKSPACE) go list -e -tags full $(TESTED) $(1)),$(error no tests in $(1)))

# The simulator, the drill, the models and the benchmarks. They are no part of the product, so their tests are left to `make lab`.
EXPERIMENTS := bench drill flowmodel sagagate sim

# The packages of `make test`.
QUICK := go list -e $(TESTED) ./... | grep -Fv $(addprefix -e /internal/lab/,$(EXPERIMENTS))

ifeq ($(PKG)$(RUN),)
test: test-postgres ## run the quick tests; any other with PKG=./outbox/... RUN=Replay
	@echo "Building and running the quick tests. A first run compiles for minutes before its first result."
	@$(MAKE) --no-print-directory test-report
	@packages=$$($(QUICK)) && bin/testreport -times .cache/times/$@ go test -json -vet=off $(FLAGS) $$packages
else
test: test-postgres test-report
	@echo "Building and running the chosen tests."
	@$(call gotest,all,test) -o .cache/tests/ -p 3 $(if $(RUN),-run '$(value RUN)') $(FLAGS) $(call tested,$(or $(PKG),$(ALL)))
endif

test-on: # the quick tests on other servers: make test-on POSTGRES=/usr/lib/postgresql/13/bin NATS=2.12.6
	@scripts/test-on.sh '$(POSTGRES)' '$(NATS)' $(FLAGS)

# The stages run one after the other. Beside another one, the tests' servers would miss the product's timeouts.
check: ## run the quick tests, lint and the full tests; needs Node 20
	@scripts/check.sh test setup lint full lab

check-slow: # the tests that `make check` leaves out; every night, and before a release
	@scripts/check.sh slow race lint-tools tools soak-tests saga-gate

# The packages with a test that is marked with //test:$(1).
marked = $(sort $(dir $(shell grep -rlx --include='*_test.go' //test:$(1) .)))

slow: setup test-report # the tests that are marked with //test:slow
	@$(call gotest,slow,test) -o .cache/tests/ -p 3 $(FLAGS) $(call marked,slow)

# The race detector needs a build of its own. Without inlining and debug information, that takes 60 % of the time.
race: test-postgres test-report # the tests that are marked with //test:race, with the race detector; any other with PKG=./mesh RUN=Order
	@$(call gotest,race,race) -o .cache/race/ -p 2 -race '-gcflags=work=-l -dwarf=false' $(if $(RUN),-run '$(value RUN)') $(FLAGS) $(or $(PKG),./outbox $(call marked,race))

# Packages start in this order, so that no long one is left to run alone.
SLOWEST := ./cmd/jetmesh ./cmd/jetmesh/internal/cli ./cmd/jetmesh/scenarios/... ./outbox/scenarios/... ./outbox ./tools/dev/consoletest ./admin ./mesh ./internal/outbox/... ./saga/... ./webhook/... ./admin/...

TEST_FILES := -f '{{range .TestGoFiles}}{{printf "%s/%s\n" $$.Dir .}}{{end}}{{range .XTestGoFiles}}{{printf "%s/%s\n" $$.Dir .}}{{end}}'

# The packages that have only quick tests. No build tag hides one of their files.
ONLY_QUICK = $(shell go list -e -f '{{if not .IgnoredGoFiles}}{{.ImportPath}}{{end}}' $$($(QUICK)))

quick-files:
	@mkdir -p .cache
	@go list -e $(TEST_FILES) $$($(QUICK)) >.cache/quick-files

# The tags are those of lint, which has already compiled the tests.
full: test-postgres test-report quick-files # the tests that `make test`, `make lab` and `make slow` leave
	@$(call gotest,rest,test) -tags full,soak -o .cache/tests/ -p 3 $(FLAGS) $(filter-out $(ONLY_QUICK) $(LAB),$(call tested,$(SLOWEST) $(ALL)))

LAB = $(call tested,$(patsubst %,./internal/lab/%/...,$(EXPERIMENTS)))

# The drill and the simulator each fill two cores. Beside other tests they starve, and the drill's processes poll for longer.
lab: test-postgres test-report quick-files # the laboratory's tests, one package at a time
	@$(call gotest,rest,test) -tags full,soak -o .cache/tests/ -p 1 $(FLAGS) $(LAB)

# A module of its own, so that what it is built of is no dependency of jetmesh.
tools: # the tests of the program that builds releases, of the manifests, and of the program that writes the benchmarks
	@failed=0; for module in tools $(PEERS); do go -C $$module test -vet=off -count 1 ./... || failed=1; done; exit $$failed

DURATION ?= 20m
SEED ?= 1
CLUSTER ?= 1

soak: postgres ## run the drill, which kills real processes: DURATION=20m SEED=1 CLUSTER=3
	go run ./internal/lab/drill/cmd -duration $(DURATION) -seed $(SEED) -cluster $(CLUSTER) $(FLAGS)

SOAKED = $(sort $(dir $(shell grep -rl --include='*_test.go' '^func TestSoak' .)))

soak-tests: setup test-report # the tests that take minutes each; some of them: PKG=./saga RUN=SoakPairs
	@$(call gotest,all,soak-tests) -p 2 -tags full,soak -timeout 1h -run '$(or $(value RUN),^TestSoak)' $(FLAGS) $(or $(PKG),$(SOAKED))

SIM := scripts/scratch.sh go -C internal/lab/sim test -tags full -vet=off -count 1 -timeout 0

# HISTORY=file runs one history, with its logs.
sim: postgres ## run random histories on fake time: DURATION=10m WITH=flows,kills
	@$(SIM) $(if $(HISTORY),-run TestHistory -history '$(abspath $(HISTORY))',-run TestSearch -duration $(DURATION) -with '$(WITH)') $(FLAGS)

sim-gate: postgres # puts each old fault back, and demands that its history fails; some of them: RUN=pause
	@$(SIM) -run TestGate -gate '$(or $(RUN),.)' $(FLAGS)

saga-gate: postgres # removes one element of the saga protocol at a time; the tests must find each out
	go run ./internal/lab/sagagate

RUNS ?= 5
EVENTS ?= 100000

# A module of its own, so that jetmesh does not depend on the other libraries.
PEERS := internal/lab/bench/peers

benchmarks: postgres # the figures and the chart of docs/reference/benchmarks.md and README.md, in about an hour; some again: PARTS=quiet,disk
	go -C $(PEERS) run ./benchmarks -parts '$(or $(PARTS),all)' $(FLAGS)

peers: postgres # what others reach on this machine: make peers RUNS=5 EVENTS=100000
	go -C $(PEERS) run . -runs $(RUNS) -events $(EVENTS) $(FLAGS)

flood: postgres # how long quiet tenants wait behind a flood and beside hanging calls; some cases: make flood FLAGS='-only written,webhooks'
	go -C $(PEERS) run ./flood $(FLAGS)

order: postgres # what order costs: a hot aggregate, several processes, held events; some cases: make order FLAGS='-only hot,single'
	go -C $(PEERS) run ./order $(FLAGS)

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
	@$(WORKSPACE) go run ./tools/dev/lint $$(find . -name '*.go' ! -path '*/.*' ! -path '*/node_modules/*')

lint-modules:
	for module in . tools tools/dev examples/recipes $(PEERS); do go -C $$module mod tidy -diff || exit 1; done
	@test "$$($(VERSIONS))" = "$$($(WORKSPACE) $(VERSIONS))" || { echo "tools/dev or examples/recipes raises a version that go.mod requires: use the same in all" >&2; exit 1; }

lint-tools: # of the modules that `make tools` tests
	go -C $(PEERS) vet ./...
	go -C tools vet ./...
	cd tools && "$$(go -C dev tool -n staticcheck)" ./...

lint-console:
	scripts/console.sh -check

postgres:
	@scripts/postgres.sh

test-postgres:
	@scripts/postgres.sh -tests

setup: test-postgres # all programs that tests run
	@scripts/pgbouncer.sh
	@scripts/prometheus.sh
	@scripts/chromium.sh
	@scripts/examples.sh
	@scripts/receivers.sh
	@scripts/console.sh -packages

# A Go whose standard library has no known vulnerability that jetmesh reaches; make dist fails if that is no longer so.
DIST_GO ?= go1.27.3

dist: check-slow check-release # archives, packages and images of the committed state in dist/: make dist VERSION=v0.9.0
	GOTOOLCHAIN=$(DIST_GO) go -C tools run ./release -version "$(VERSION)" $(FLAGS)

release-test: postgres test-report # builds this machine's archive, image and deb, installs and runs them
	rm -rf .cache/dist
	GOTOOLCHAIN=$(DIST_GO) go -C tools run ./release -snapshot -version v0.0.1 -only archive,deb,image -platforms $(shell go env GOOS)/$(shell go env GOARCH) -out ../.cache/dist
	JETMESH_TEST_DIST=$(CURDIR)/.cache/dist $(call gotest,all,release-test) ./deploy

check-release: # what needs the Go that builds releases
	@scripts/check.sh newer-go release-test

# Shapes follow encoding/json, which differs between the oldest Go that users may have and the one that builds releases.
newer-go:
	GOTOOLCHAIN=$(DIST_GO) CGO_ENABLED=0 go test -tags full -vet=off -count 1 ./internal/jsonx/...

dist-test: postgres test-report # the same with what is in dist/
	JETMESH_TEST_DIST=$(CURDIR)/dist $(call gotest,all,dist-test) -v ./deploy
