# Haven needs Go 1.26, make and git. `make demo` and `make test` need nothing
# else, not even root. They leave nothing behind.

ifneq ($(shell uname -s),Linux)
$(info To try Haven in a container, run:)
$(info docker run --rm -it --init -v "$$PWD":/haven -w /haven golang:1.26 make demo)
$(error Haven builds and runs on Linux only)
endif

VERSION := $(shell scripts/version)
GOFLAGS_BUILD := -trimpath -buildvcs=false -ldflags "-s -w -X haven/internal/version.number=$(VERSION)"
# What the scenarios upgrade to. apt must take it for the newer one.
NEXT := 99.0.0-next
export CGO_ENABLED := 0
# An ordinary user's PATH lacks the programs that tests run in their namespaces.
export PATH := $(PATH):/usr/sbin:/sbin

# What `make dist` builds for. arm is ARMv6, which every Raspberry Pi runs.
export ARCHES ?= amd64 arm64 arm

SEEDS ?= 300        # clusters that `make sim` plays through
FUZZTIME ?= 50000x   # inputs per fuzz target; or a time, such as 10s
RUNS ?= 20          # of each measurement of `make bench`
ONLY ?=             # a regular expression: only these measurements, or kinds of faults
SIZES ?= 1,30,250,1000 # numbers of groups; `make bench-busy` takes the largest
EARLIER ?=          # directories with another version's programs: `make bench` measures their idle cost too
STARTS ?= 20        # how often `make bench-busy` starts a cluster,
BUSY ?= 10m         # and how long it watches the last one
LATE ?= 20s         # how long `make bench-late` measures each time,
MANY ?= 1,300,500   # and with how many groups
SETUPS ?=           # a regular expression: only these setups of `make bench-incidents`,
AT_ONCE ?= 10       # how many incidents it plays at a time,
DEADTIME ?=         # and Haven's deadtime in those of NFS, if the emulator is too slow for the default
WRITE ?=            # 1: `make bench-incidents` and `make bench-nfs` update the performance page
CHAOS ?= 30m        # how long `make chaos` and `make chaos-life` run
SEED ?= 0           # of its first cluster; 0: random
STEPS ?= 0          # of that cluster alone; 0: one cluster after the other
CLUSTERS ?= 3       # of `make chaos-life` side by side: they mostly wait
SOAK ?= 1h          # how long `make soak` runs
DATABASE ?= postgresql # of `make chaos-databases`: postgresql, mariadb or mysql; several run side by side
FAULTS ?= 50        # for each of them
NODES ?= 2          # and a witness, or 3; "2 3": half of the faults for each
DATA ?= 500         # MB in the database
LOAD ?= idle pgbench # of `make bench-databases`
DEBIAN ?=           # 12 or 13: the release of `make lab-systemd`, `make chaos-databases` and `make test-fresh`
LONG_RUNS ?= 0      # of `make bench-nfs` under Pacemaker, and with an open file; 0: RUNS
LEASE ?=            # the NFS lease time in `make bench-nfs` and `make chaos-nfs`, instead of the default
MODULES ?=          # a directory of extra modules for the kernel lab, such as those of DRBD 9
STORAGE ?= drbd     # of `make chaos-nfs`
PARALLEL ?= 6       # end-to-end tests at a time: they mostly wait
VERBOSE ?=          # 1: print the output of tests that pass too
COMPLETE ?=         # 1: a test fails if this machine is missing a prerequisite
QUICK ?=            # 1: the short form of `make enumerate`
SLOW ?=             # 1: `make test` and `make race` include the slow cases (machine.Slow)

SHORT = $(if $(strip $(SLOW)),,-short)
GOTEST = go run ./test/gotest $(if $(strip $(VERBOSE)),-v) $(if $(strip $(COMPLETE)),-complete)
# These wait for timers longest. They start first, or the run would end with idle processors.
LONGEST = haven/resources haven/membership
UNITS = $(LONGEST) $(filter-out $(LONGEST) haven/test/e2e haven/test/packages haven/test/pairs,$(shell go list ./...))
# Most of them wait for timers and programs, so more of them than processors run at a time.
PACKAGES_AT_ONCE = -p $(shell echo $$(($$(nproc) + 2)))
# The end-to-end tests run many daemons for minutes: they come last and alone,
# so that the others do not slow them down.
# With the slow cases and the race detector they take over 20 minutes.
E2E = -timeout $(if $(RACE),1h,20m) -count 1 -parallel $(strip $(PARALLEL)) ./test/e2e

.DEFAULT_GOAL := help

.PHONY: help
help: ## this list
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  make %-12s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: build
build: ## havend and haven, static, in bin/
	go build $(GOFLAGS_BUILD) -o bin/ ./cmd/havend ./cmd/haven

.PHONY: dist
dist: build ## packages (deb, rpm), archives, images, repositories, the source and checksums, in dist/ (SIGN=KEY signs them)
	$(foreach arch,$(ARCHES),GOARCH=$(arch) GOARM=6 go build $(GOFLAGS_BUILD) -o bin/$(arch)/ ./cmd/havend ./cmd/haven &&) VERSION=$(VERSION) scripts/dist dist

.PHONY: site
site: ## the documentation as a web site with search, in bin/site, checked for broken links; needs mkdocs-material
	@command -v mkdocs >/dev/null || { echo "make site needs MkDocs Material; on Debian: apt install mkdocs-material" >&2; exit 1; }
	@scripts/site/build bin/site
	@scripts/site/check bin/site
	@echo "The search needs a web server, such as: python3 -m http.server --bind 127.0.0.1 --directory bin/site"

.PHONY: pin
pin: ## writes this version's samples of the formats into testdata/vX.Y.Z, unless it is released (go doc ./test/pinned)
	@test -z "$$(git tag --list v$(VERSION))" || { echo "$(VERSION) is released: set the next version in internal/version/VERSION"; exit 1; }
	HAVEN_PIN=1 go test -count 1 -run '^TestPinned' $$(git grep --untracked -l '^func TestPinned' -- '*_test.go' | xargs dirname | sort -u | sed 's,^,./,')

.PHONY: dist-test
dist-test: dist ## builds the packages and checks their contents; as root also their installation
	@HAVEN_TEST_DIST=$(CURDIR)/dist $(GOTEST) -- -count 1 ./test/packages

.PHONY: test-32bit
test-32bit: build ## the core's tests as 386 programs, and witnesses for 386 and ARM beside this machine's nodes
	@scripts/test-32bit

.PHONY: demo
demo: build ## two nodes, a witness and a client on this machine: watch a failover (KEEP=1 leaves it up)
	@go build $(GOFLAGS_BUILD) -o bin/demo ./scripts/demo
	@bin/demo -havend bin/havend -haven bin/haven $(if $(KEEP),-keep)

.PHONY: demo-confined
demo-confined: ## the demo as in a default Docker container, and as on Ubuntu 24.04: on loopback
	@go build $(GOFLAGS_BUILD) -o bin/confine ./test/confine
	bin/confine docker $(MAKE) --no-print-directory demo
	bin/confine ubuntu $(MAKE) --no-print-directory demo

.PHONY: check
check: ## the answer within two minutes: gofmt, go vet, and the short tests of the packages that you have changed
	@scripts/check

.PHONY: test
test: build ## units, a short simulation, and real daemons; lists what this machine cannot run (SLOW=1 adds the slow cases)
	@$(GOTEST) -- $(SHORT) -timeout 20m $(PACKAGES_AT_ONCE) $(UNITS) -- $(SHORT) $(E2E)

.PHONY: test-deps
test-deps: ## installs the programs that the tests need, as root on Debian 12 or 13
	@scripts/test-deps

.PHONY: test-all
test-all: ## everything that CI runs, the slow cases and the long runs: hours, as root on Debian 12 or 13
	@.ci/run all

.PHONY: packet-loss
packet-loss: build ## real daemons at 20 % packet loss, with and without a witness: 20 minutes
	@go build $(GOFLAGS_BUILD) -o bin/play ./test/play
	@bin/play -lab namespaces test/scenarios/long/packet-loss-*.txt

.PHONY: test-fresh
test-fresh: ## tries `make demo` and `make test` on a fresh Debian, as root, as a user and confined; needs root (DEBIAN=13)
	@DEBIAN=$(strip $(DEBIAN)) scripts/test-fresh

.PHONY: e2e
e2e: build ## all tests with real daemons, the slow ones too (E2E_RUN=regexp chooses, RACE=1 builds them with the race detector)
	@$(if $(RACE),HAVEN_E2E_RACE=1) $(GOTEST) $(if $(E2E_RUN),-v) -- $(if $(E2E_RUN),-run '$(E2E_RUN)') $(E2E)

# The core and a simulated cluster have no goroutines, and their tests take ten minutes under
# the race detector. Their only possible race is a variable that two clusters share, and a few
# seeds side by side show that. `make test` runs the rest.
# The converters and the tests of the repository's text have no goroutines either.
NO_GOROUTINES = $(addprefix haven/,cluster test/simulation test/enumerate cmd/haven/internal/convert/keepalived cmd/haven/internal/convert/pacemaker test/layout test/model test/mutants test/pages)
# The packages of the product that start goroutines or use locks themselves.
CONCURRENT = $(shell grep -rlE --include='*.go' --exclude='*_test.go' --exclude-dir=test '^\s+go [a-z]|^\s"sync(/atomic)?"' . | \
	xargs dirname | sed 's,^\.,haven,')
RACED = $(filter-out $(NO_GOROUTINES),$(if $(SHORT),$(filter $(CONCURRENT),$(UNITS)),$(UNITS)))
.PHONY: race
race: ## the tests of concurrent packages under the race detector; needs gcc (SLOW=1 adds their callers and the slow cases)
	@CGO_ENABLED=1 $(GOTEST) -- -race $(SHORT) -timeout 20m $(PACKAGES_AT_ONCE) $(RACED) \
		-- -race -run '^TestSeeds$$' ./test/simulation -seeds 4

.PHONY: lint
lint: ## gofmt, the linters of .golangci.yml, and actionlint
	go run github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.15.0 run
	cd agents/examples/nftables && go run github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.15.0 run
	go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12

.PHONY: vulncheck
vulncheck: ## known vulnerabilities in the code that Haven calls, if govulncheck's database can be reached
	@scripts/vulncheck

.PHONY: sim
sim: ## whole clusters in simulation, SEEDS=n of them; a failing seed prints its shortest script
	go run ./test/sim -seeds $(strip $(SEEDS))

.PHONY: enumerate
enumerate: ## each fault at each step, and pairs of faults, for all valid settings in simulation (QUICK=1: a short form; ONLY=regexp)
	go run ./test/enumerate $(if $(strip $(QUICK)),-short) -only '$(strip $(ONLY))'

.PHONY: sim-mutants
sim-mutants: ## removes the core's safety rules, then the operands of its conditions: a test has to notice each
	go run ./test/mutants
	go run ./test/mutants/operands

.PHONY: model
model: ## spin searches the models of leases and quorum, and then again without each rule; needs spin and gcc
	go run ./test/model

.PHONY: fuzz
fuzz: ## every fuzz target with FUZZTIME inputs each
	@scripts/fuzz $(strip $(FUZZTIME))

.PHONY: fuzz-strangers
fuzz-strangers: ## the parsers of unauthenticated network input, 10 million inputs each
	@scripts/fuzz 10000000x 'FuzzReceive|FuzzProof|FuzzReply|FuzzNeighbours' '^(haven/(membership|agents/address)|github.com/hashicorp/memberlist|golang.org/x/net/(icmp|ipv))'

.PHONY: bench
bench: build ## failovers and the cost of many groups, RUNS of each, beside keepalived where it is installed (ONLY=idle SIZES=10000)
	@go build $(GOFLAGS_BUILD) -o bin/bench ./test/bench
	@bin/bench -havend bin/havend -haven bin/haven -runs $(strip $(RUNS)) -groups $(strip $(SIZES)) -only '$(strip $(ONLY))' \
		-ratios test/bench/ratios.json -earlier '$(strip $(EARLIER))'

.PHONY: bench-busy
bench-busy: build ## 1,000 groups beside 20 busy loops, STARTS starts and then BUSY: is there a false alarm, does an address expire?
	@go build $(GOFLAGS_BUILD) -o bin/bench ./test/bench
	@bin/bench -havend bin/havend -haven bin/haven -busy $(strip $(BUSY)) -starts $(strip $(STARTS)) -groups $(strip $(SIZES))

.PHONY: bench-late
bench-late: build ## how late heartbeats are, by scheduling and number of groups, LATE each (taskset -c 0 make bench-late: on one processor)
	@go build $(GOFLAGS_BUILD) -o bin/bench ./test/bench
	@bin/bench -havend bin/havend -haven bin/haven -late $(strip $(LATE)) -groups $(strip $(MANY))

.PHONY: bench-checks
bench-checks: ## the cost of checking 10,000 servers, RUNS of a minute each; compared with keepalived and ldirectord where the kernel has IPVS
	@go build $(GOFLAGS_BUILD) -o bin/bench-checks ./test/bench/checks
	@bin/bench-checks -runs $(strip $(if $(filter file,$(origin RUNS)),3,$(RUNS)))

.PHONY: bench-databases
bench-databases: build ## the write outage of the three databases beside Patroni, RUNS of each fault, as root (DATABASE=name, LOAD=idle)
	@go build $(GOFLAGS_BUILD) -o bin/databases ./test/databases
	@bin/databases -bench $(strip $(if $(filter file,$(origin RUNS)),3,$(RUNS))) -only '$(strip $(ONLY))' -size $(strip $(DATA)) \
		-load '$(strip $(LOAD))' -database '$(strip $(if $(filter file,$(origin DATABASE)),postgresql mariadb,$(DATABASE)))'

.PHONY: bench-pacemaker
bench-pacemaker: build ## failovers and memory beside Pacemaker with Corosync, each with its defaults, RUNS of each fault, as root
	@go build $(GOFLAGS_BUILD) -o bin/bench-pacemaker ./test/bench/pacemaker
	@bin/bench-pacemaker -runs $(strip $(if $(filter file,$(origin RUNS)),5,$(RUNS)))

.PHONY: bench-incidents
bench-incidents: build ## seconds without service in gray failures, beside one server, keepalived and Pacemaker, as root (ONLY=regexp, WRITE=1)
	@go build $(GOFLAGS_BUILD) -o bin/bench-incidents ./test/bench/incidents
	@go build $(GOFLAGS_BUILD) -o bin/nfs ./test/nfs
	@bin/bench-incidents -only '$(strip $(ONLY))' -setups '$(strip $(SETUPS))' -at-once $(strip $(AT_ONCE)) \
		-deadtime '$(strip $(DEADTIME))' $(if $(strip $(WRITE)),-write)

.PHONY: bench-nfs
bench-nfs: build ## timers and work in an NFS failover beside Pacemaker, in the kernel lab, RUNS of each row, as root (ONLY='.*/work', WRITE=1)
	@go build $(GOFLAGS_BUILD) -o bin/nfs ./test/nfs
	@bin/nfs -bench $(strip $(if $(filter file,$(origin RUNS)),3,$(RUNS))) -long $(strip $(LONG_RUNS)) $(if $(strip $(WRITE)),-write) \
		-only '$(strip $(ONLY))' $(addprefix -lease=,$(LEASE)) $(addprefix -modules=,$(MODULES))

.PHONY: chaos
chaos: build ## random faults on real daemons for CHAOS, audited from outside; SEED=n STEPS=n replays a failed cluster
	@go build $(GOFLAGS_BUILD) -o bin/chaos ./test/chaos
	@bin/chaos -for $(strip $(CHAOS)) -seed $(strip $(SEED)) -steps $(strip $(STEPS))

.PHONY: chaos-life
chaos-life: build ## init, join, apply, reboots and broken machines for CHAOS: is OK true, does fix: help? SEED=n STEPS=n replays
	@go build $(GOFLAGS_BUILD) -o bin/lifecycle ./test/lifecycle
	@bin/lifecycle -for $(strip $(CHAOS)) -seed $(strip $(SEED)) -steps $(strip $(STEPS)) -clusters $(strip $(CLUSTERS))

.PHONY: chaos-life-mutants
chaos-life-mutants: ## takes fixes out of the daemon one at a time: chaos-life has to complain about each
	@go build $(GOFLAGS_BUILD) -o bin/lifecycle ./test/lifecycle
	@bin/lifecycle -mutants .

.PHONY: chaos-databases
chaos-databases: build ## FAULTS faults on a real DATABASE while a client writes, as root: is a row lost? (SEED=n, ONLY=kind, DEBIAN=13)
	@go build $(GOFLAGS_BUILD) -o bin/databases ./test/databases
	@printf '%s\n' $(DATABASE) | xargs -P 0 -n 1 bin/databases -steps $(strip $(FAULTS)) -seed $(strip $(SEED)) -only '$(strip $(ONLY))' \
		-nodes '$(strip $(NODES))' -size $(strip $(DATA)) $(addprefix -debian=,$(DEBIAN)) -database

.PHONY: chaos-nfs
chaos-nfs: build ## FAULTS=20 faults on NFS in the kernel lab, as root: is a write or a lock lost? (SEED=n, ONLY=kind, STORAGE=drbd, MODULES=dir)
	@go build $(GOFLAGS_BUILD) -o bin/nfs ./test/nfs
	@bin/nfs -steps $(strip $(if $(filter file,$(origin FAULTS)),20,$(FAULTS))) -seed $(strip $(SEED)) -only '$(strip $(ONLY))' \
		-storage $(strip $(STORAGE)) $(addprefix -lease=,$(LEASE)) $(addprefix -modules=,$(MODULES))

.PHONY: soak
soak: build ## moves and applies on real daemons for SOAK=1h: do memory, descriptors, goroutines and the store level off?
	@go build $(GOFLAGS_BUILD) -o bin/soak ./test/soak
	@bin/soak -for $(strip $(SOAK)) -seed $(strip $(SEED))

.PHONY: keepalived-pairs
keepalived-pairs: build ## the same faults on pairs of real keepalived, and on what they are converted to, as root (PAIR=name chooses)
	@HAVEN_TEST_PAIRS=$(CURDIR)/bin $(GOTEST) -- -count 1 -timeout 40m -parallel 32 -run 'TestPairs/$(PAIR)' ./test/pairs

.PHONY: lab-packages
lab-packages: build
	@go build $(GOFLAGS_BUILD) -o bin/play ./test/play
	@go build $(GOFLAGS_BUILD) -ldflags "-s -w -X haven/internal/version.number=$(NEXT)" -o bin/next/ ./cmd/havend ./cmd/haven
	ARCH=$$(go env GOARCH) BIN=bin VERSION=$(VERSION) scripts/package deb bin/haven.deb
	ARCH=$$(go env GOARCH) BIN=bin/next VERSION=$(NEXT) scripts/package deb bin/next/haven.deb

.PHONY: lab-upgrade
lab-upgrade: lab-packages ## upgrades from real releases, which are built from git's history, as root (LABS=systemd)
	@scripts/test-upgrade $(or $(LABS),systemd kernel)

.PHONY: lab-systemd
lab-systemd: lab-packages ## scenarios on containers with a real systemd, as root (SCENARIO=name chooses, DEBIAN=13, KEEP=1 leaves it running)
	@bin/play -lab systemd -next bin/next $(addprefix -debian=,$(DEBIAN)) $(if $(KEEP),-keep) $(SCENARIO)
	$(if $(strip $(SCENARIO)$(KEEP)$(DEBIAN)),,@$(MAKE) --no-print-directory lab-agent)

.PHONY: lab-agent
lab-agent: ## the tests of the systemd agent in a container with a real systemd, as root
	@HAVEN_TEST_SYSTEMD=lab $(GOTEST) -- -count 1 -timeout 20m -run '^TestReal$$' ./agents/systemd

.PHONY: lab
lab: build ## scenarios on virtual machines with Debian's kernel, as root (SCENARIO=name chooses, MODULES=dir, KEEP=1 leaves it running)
	@go build $(GOFLAGS_BUILD) -o bin/play ./test/play
	@bin/play -lab kernel $(addprefix -modules=,$(MODULES)) $(if $(KEEP),-keep) $(SCENARIO)

.PHONY: clean
clean: ## remove bin/ and dist/
	rm -rf bin dist
