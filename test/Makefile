# The longer tests, the labs, the chaos runs and the benchmarks. Run `make -C test` to list the targets.
# Every command runs at the top of the repository, so paths in variables start there too.
TOP := ..
HELP_WIDTH := 19
include ../scripts/common.mk

# For all tests
ONLY ?=             # a regular expression: only these measurements, kinds of faults, or families of seeds
SLOW ?=             # 1: `make test` and race include the slow cases (machine.Slow)
VERBOSE ?=          # 1: print the output of tests that pass too
COMPLETE ?=         # 1: a test fails if this machine is missing a prerequisite
LEAVE_TO_ROOT ?=    # a file, into which the tests that lack a privilege are written
TESTS_FROM ?=       # such a file: only those tests run
PARALLEL ?= 6       # end-to-end tests at a time: they mostly wait
FUZZTIME ?= 50000x  # inputs per fuzz target; or a time, such as 10s
SEEDS ?= 60         # clusters of each family that promises plays through
FROM ?= 1           # the first seed of promises
QUICK ?=            # 1: the short form of enumerate

# For the labs and the chaos runs
DEBIAN ?=           # 12 or 13: the release of lab, lab-systemd, chaos-databases and fresh
MODULES ?=          # a directory of extra modules for the kernel lab, such as those of DRBD 9
SLICE ?= 0          # of lab-rotation; 0: the one of the newest commit
EXCEPT ?=           # the scenarios that lab-rotation leaves out; .ci/run names those of its other steps
CHAOS ?= 30m        # how long chaos, chaos-life and chaos-one-server run
SEED ?= 0           # of the first cluster; 0: random
STEPS ?= 0          # of that cluster alone; 0: one cluster after the other
CLUSTERS ?= 3       # side by side: they mostly wait; chaos plays one at a time by default
MIXED ?=            # a released version, such as 0.6.0: in chaos, members switch between it and this tree
SOAK ?= 1h          # how long soak and soak-systemd run
DATABASE ?= postgresql # of chaos-databases: postgresql, mariadb or mysql; several run side by side
FAULTS ?= 50        # for each database
NODES ?= 2          # and a witness, or 3; "2 3": half of the faults for each
RELEASE ?=          # a released version, such as 0.6.0: chaos-databases upgrades from it, bench-databases compares with it
DATA ?= 500         # MB in the database
STORAGE ?= drbd     # of chaos-nfs: drbd, plain or shared
COMPARE ?=          # a directory with another havend and haven, whose stalls chaos-nfs measures too
LEASE ?=            # the NFS lease time in bench-nfs and chaos-nfs, instead of the default

# For the benchmarks
RUNS ?= 20          # of each measurement; the slower benchmarks have smaller defaults
SIZES ?= 1,30,250,1000 # numbers of groups; bench-busy takes the largest
EARLIER ?=          # directories with another version's programs, which bench (only when idle) and bench-commands measure too
STARTS ?= 20        # how often bench-busy starts a cluster,
BUSY ?= 10m         # and how long it watches the last one
LATE ?= 20s         # how long bench-late measures each time,
MANY ?= 1,300,500   # and with how many groups
SETUPS ?=           # a regular expression: only these setups of bench-incidents,
AT_ONCE ?= 2        # how many incidents it plays at a time,
DEADTIME ?=         # and Haven's deadtime in those of NFS, if the emulator is too slow for the default
LOAD ?= idle pgbench # of bench-databases
LONG_RUNS ?= 0      # of bench-nfs under Pacemaker, and with a locked file; 0: RUNS
WRITE ?=            # 1: bench-incidents and bench-nfs update the published tables

# The version that the scenarios upgrade to. apt must take it for the newer one.
NEXT := 99.0.0-next
SHORT = $(if $(strip $(SLOW)),,-short)
GOTEST = go run ./test/support/gotest $(if $(strip $(VERBOSE)),-v) $(if $(strip $(COMPLETE)),-complete) \
	$(addprefix -leave-to-root=,$(LEAVE_TO_ROOT)) $(addprefix -only=,$(TESTS_FROM))
# $(call default,NAME,VALUE) is the variable NAME if the caller has set it, and VALUE otherwise.
default = $(strip $(if $(filter file,$(origin $1)),$2,$($1)))

# No target is a file, although several have the name of a folder.
MAKEFLAGS += --always-make

build:
	@$(MAKE) -C .. build

# A program of the tests. The name bench-checks stands for the folder bench/checks.
../bin/%:
	@$(GOBUILD) -o $@ ./$(subst -,/,$*)

../bin/play ../bin/confine ../bin/rotation: ../bin/%:
	@$(GOBUILD) -o $@ ./lab/$*

##@ Tests:
all: ## run everything that CI runs, the slow cases and the long runs: hours, as root on Debian 12 or 13
	@../.ci/run all

gate: ## check formatting, pages and lists, and run the linters; .ci/run begins with this
	@../scripts/gate

deps: ## install the programs that the tests need, as root on Debian 12 or 13
	@../scripts/test-deps

# These take longest. They start first, or the run would end with idle processors.
LONGEST = $(addprefix $(MODULE)/,resources cmd/haven membership agents/filesystem control/alerts)
NOT_UNITS = $(MODULE)/test/lab/e2e $(MODULE)/test/repository/packages $(MODULE)/test/lab/pairs
UNITS = $(LONGEST) $(filter-out $(LONGEST) $(NOT_UNITS),$(shell cd .. && PATH='$(PATH)' go list ./...))
# The tests of these packages only compute. None depends on the clock, so they can wait for a processor as long as it takes.
COMPUTING = $(addprefix $(MODULE)/,cluster cluster/% config/editor config/haventoml convert/pacemaker test/core/% test/repository/%)
# Most other packages wait for timers and programs, so more of them than processors run at a time.
# $(call beyond_processors,N) is the flag for N more.
beyond_processors = -p $(shell echo $$(($$(nproc) + $1)))
# The end-to-end tests run many daemons for minutes. They come last, so that the others do not slow them down.
# With the slow cases and the race detector they take over 20 minutes.
E2E = -timeout $(if $(RACE),1h,20m) -count 1 -parallel $(strip $(PARALLEL)) ./test/lab/e2e

# The packages that compute get the processor time that the others leave. go vet is one of the linters of the gate.
suite: build ## run what `make test` runs: unit tests, a short simulation, and real daemons
	@cd .. && HAVEN_E2E_PROGRAMS=$$PWD/bin $(FEWER_COLLECTIONS) $(GOTEST) \
		-- -vet=off $(SHORT) -timeout 20m $(call beyond_processors,3) $(filter-out $(COMPUTING),$(UNITS)) \
		-- -vet=off $(SHORT) $(E2E) \
		--idle -vet=off $(SHORT) -timeout 1h $(filter $(COMPUTING),$(UNITS))

e2e: build ## run all tests with real daemons (E2E_RUN=regexp chooses, RACE=1 builds the daemons with the race detector)
	@cd .. && $(if $(RACE),HAVEN_E2E_RACE=1) $(GOTEST) $(if $(E2E_RUN),-v) -- $(if $(E2E_RUN),-run '$(E2E_RUN)') $(E2E)

# The core and a simulated cluster have no goroutines, and their tests take ten minutes under
# the race detector. Their only possible race is a variable that two clusters share, and a few
# seeds side by side show that. `make test` runs the rest.
# The converters and the tests of the repository's text have no goroutines either.
NO_GOROUTINES = $(addprefix $(MODULE)/,cluster test/core/simulation test/core/enumerate test/repository/layout test/core/model test/core/mutants test/repository/pages \
	test/core/promises convert/keepalived convert/pacemaker)
# The packages of the product that start goroutines or use locks themselves.
CONCURRENT = $(addprefix $(MODULE)/,$(shell cd .. && \
	grep -rlE --include='*.go' --exclude='*_test.go' --exclude-dir=test '^\s+go [a-z]|^\s"sync(/atomic)?"' * | xargs dirname))
RACED = $(filter-out $(NO_GOROUTINES),$(if $(SHORT),$(filter $(CONCURRENT),$(UNITS)),$(UNITS)))
# These two take minutes under the race detector, so only SLOW=1 runs them there. The first has no goroutines, and the
# second repeats for many cases what TestInterruptedGrow does for one.
RACE_SKIP = $(if $(SHORT),-skip '^(TestAlertsOfRealCores|TestInterruptions)$$')

race: ## test the concurrent packages with the race detector; needs gcc (SLOW=1 adds their callers and the slow cases)
	@cd .. && CGO_ENABLED=1 $(FEWER_COLLECTIONS) $(GOTEST) -- -race -vet=off $(SHORT) $(RACE_SKIP) -timeout 20m $(call beyond_processors,2) $(RACED) \
		-- -race -vet=off -run '^TestSeedsCanBeReplayed$$/^(settings|forced)$$' ./test/core/promises

fuzz: ## run every fuzz target with FUZZTIME inputs
	@../scripts/fuzz $(strip $(FUZZTIME))

fuzz-strangers: ## fuzz the parsers of unauthenticated network input, with 10 million inputs each
	@../scripts/fuzz 10000000x 'FuzzReceive|FuzzProof|FuzzReply|FuzzNeighbours' \
		'^($(MODULE)/(membership|agents/address)|github.com/hashicorp/memberlist|golang.org/x/net/(icmp|ipv))'

GOLANGCI = go run github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.16.0

# A message of a few parts is easier to read with += than with a strings.Builder.
GOFIX = go fix -stringsbuilder=false

fix: ## rewrite the code that a newer feature of Go simplifies; the gate fails until that is done
	cd .. && $(GOFIX) ./...
	cd ../agents/examples/nftables && $(GOFIX) ./...

lint:
	@cd .. && $(GOFIX) -diff ./... && cd agents/examples/nftables && $(GOFIX) -diff ./... || \
		{ echo "lint: go fix has failed. To apply the changes that it shows, run: make -C test fix" >&2; exit 1; }
	cd .. && $(GOLANGCI) run
	cd ../agents/examples/nftables && $(GOLANGCI) run
	cd .. && go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12

vulncheck: ## look for known vulnerabilities in the code that Haven calls, if govulncheck's database can be reached
	@../scripts/vulncheck

##@ The core, in simulation:
promises: ## judge SEEDS simulated clusters of each family by the six promises (FROM=seed; ONLY=regexp)
	cd .. && go run ./test/core/promises -seeds $(strip $(SEEDS)) -from $(strip $(FROM)) -only '$(strip $(ONLY))'
	cd .. && go run ./test/core/mutants -promises

enumerate: ## try each fault at each step, and pairs of faults, for all valid settings (QUICK=1: a short form; ONLY=regexp)
	cd .. && go run ./test/core/enumerate $(if $(strip $(QUICK)),-short) -only '$(strip $(ONLY))'

mutants: ## remove the core's safety rules, then the operands of its conditions: a test has to notice each
	cd .. && go run ./test/core/mutants
	cd .. && go run ./test/core/mutants/operands

model: ## check the models of leases and quorum, and then again without each rule; needs spin and gcc
	cd .. && go run ./test/core/model

##@ Labs, as root (SCENARIO=name chooses, KEEP=1 leaves the hosts running):
lab: build ../bin/play ## play scenarios on virtual machines with Debian's kernel (DEBIAN=13, MODULES=dir)
	@cd .. && bin/play -lab kernel $(addprefix -debian=,$(DEBIAN)) $(addprefix -modules=,$(MODULES)) $(if $(KEEP),-keep) $(SCENARIO)

lab-package: build
	@cd .. && ARCH=$$(go env GOARCH) BIN=bin VERSION=$(VERSION) scripts/package deb bin/haven.deb

lab-packages: lab-package ../bin/play
	@$(GOBUILD) -ldflags "-s -w -X $(MODULE)/internal/version.number=$(NEXT)" -o ../bin/next/ ../cmd/havend ../cmd/haven
	@cd .. && ARCH=$$(go env GOARCH) BIN=bin/next VERSION=$(NEXT) scripts/package deb bin/next/haven.deb

lab-systemd: lab-packages ## play scenarios on containers with a real systemd (DEBIAN=13)
	@cd .. && bin/play -lab systemd -next bin/next $(addprefix -debian=,$(DEBIAN)) $(if $(KEEP),-keep) $(SCENARIO)
	$(if $(strip $(SCENARIO)$(KEEP)$(DEBIAN)),,@$(MAKE) lab-agent)

lab-agent: ## test the systemd agent in a container with a real systemd
	@cd .. && HAVEN_TEST_SYSTEMD=lab $(GOTEST) -- -count 1 -timeout 20m -run '^TestReal$$' ./agents/systemd

releases: ## build the released versions from git's history, once, as bin/v0.6.0 and so on
	@../scripts/test-upgrade

lab-upgrade: lab-package ../bin/play ## upgrade from the released versions to this tree (LABS="namespaces systemd")
	@SCENARIO='$(strip $(SCENARIO))' KEEP=$(KEEP) ../scripts/test-upgrade $(or $(LABS),namespaces systemd kernel)

# The step "scenarios" of .ci/run. Without its EXCEPT the slices are different ones.
lab-rotation: lab-packages releases ../bin/rotation
	@cd .. && bin/rotation -slice $(strip $(SLICE)) -except '$(strip $(EXCEPT))'

keepalived-pairs: build ## apply the same faults to pairs of real keepalived, and to what they are converted to (PAIR=name)
	@cd .. && HAVEN_TEST_PAIRS=$$PWD/bin $(GOTEST) -- -count 1 -timeout 40m -parallel 32 -run 'TestPairs/$(PAIR)' ./test/lab/pairs

##@ Chaos runs (SEED=n repeats a run):
chaos: build ../bin/chaos $(if $(strip $(MIXED)),releases) ## apply random faults and work by hand to real daemons for CHAOS, and audit them (STEPS=n, MIXED=0.6.0)
	@cd .. && bin/chaos -mix faults,hands -for $(strip $(CHAOS)) -seed $(strip $(SEED)) -steps $(strip $(STEPS)) \
		-clusters $(call default,CLUSTERS,1) $(addprefix -mixed=bin/v,$(MIXED))

chaos-life: build ../bin/chaos ## init, join, apply, reboot and break machines for CHAOS: is OK true, and does each fix help?
	@cd .. && bin/chaos -mix life -for $(strip $(CHAOS)) -seed $(strip $(SEED)) -steps $(strip $(STEPS)) -clusters $(strip $(CLUSTERS))

chaos-life-mutants: ../bin/chaos ## take fixes out of the daemon one at a time: the mix life or hands has to complain about each
	@cd .. && bin/chaos -mutants .

chaos-databases: build ../bin/chaos-databases $(if $(strip $(RELEASE)),releases) ## apply FAULTS faults to a real DATABASE while a client writes, as root (ONLY=kind, DEBIAN=13)
	@cd .. && printf '%s\n' $(DATABASE) | xargs -P 0 -n 1 bin/chaos-databases -steps $(strip $(FAULTS)) -seed $(strip $(SEED)) \
		-only '$(strip $(ONLY))' -nodes '$(strip $(NODES))' -size $(strip $(DATA)) $(addprefix -debian=,$(DEBIAN)) \
		$(addprefix -from=,$(RELEASE)) -database

chaos-nfs: build ../bin/chaos-nfs ## apply FAULTS=29 faults to NFS in the kernel lab, as root (ONLY=kind, STORAGE=shared, MODULES=dir)
	@cd .. && bin/chaos-nfs -steps $(call default,FAULTS,29) -seed $(strip $(SEED)) -only '$(strip $(ONLY))' \
		-storage $(strip $(STORAGE)) $(addprefix -compare=,$(COMPARE)) $(addprefix -lease=,$(LEASE)) $(addprefix -modules=,$(MODULES))

chaos-one-server: lab-package ../bin/chaos-oneserver ## compare a cluster with a single server for CHAOS, as root (STEPS=n, ONLY=kind, PAIR=1)
	@cd .. && bin/chaos-oneserver -for $(strip $(CHAOS)) -seed $(strip $(SEED)) -steps $(strip $(STEPS)) -only '$(strip $(ONLY))' \
		$(if $(strip $(PAIR)),-pair)

packet-loss: build ../bin/play ## run real daemons at 20 % packet loss, with and without a witness: 20 minutes
	@cd .. && bin/play -lab namespaces test/scenarios/long/packet-loss-*.txt

soak: build ../bin/chaos ## move groups and apply configurations for SOAK: do memory, descriptors, goroutines and the store level off?
	@cd .. && bin/chaos -mix soak -v=false -for $(strip $(SOAK)) -seed $(strip $(SEED))

soak-systemd: lab-package ../bin/chaos-oneserver ## repeat every command for SOAK, as root: do descriptors, goroutines, processes or files pile up?
	@cd .. && bin/chaos-oneserver -soak -for $(strip $(SOAK)) -steps $(strip $(STEPS))

##@ Benchmarks (RUNS=n of each measurement; run nothing else beside them):
bench: build ../bin/bench ## measure failovers and the cost of many groups, beside keepalived if it is installed (ONLY=idle SIZES=30)
	@cd .. && bin/bench -havend bin/havend -haven bin/haven -runs $(strip $(RUNS)) -groups $(strip $(SIZES)) -only '$(strip $(ONLY))' \
		-ratios test/bench/ratios.json -earlier '$(strip $(EARLIER))'

bench-busy: build ../bin/bench ## look for false alarms and expired addresses with 1,000 groups beside 20 busy loops (STARTS, BUSY)
	@cd .. && bin/bench -havend bin/havend -haven bin/haven -busy $(strip $(BUSY)) -starts $(strip $(STARTS)) -groups $(strip $(SIZES))

bench-late: build ../bin/bench ## measure how late heartbeats are (LATE, MANY; with taskset -c 0 on one processor)
	@cd .. && bin/bench -havend bin/havend -haven bin/haven -late $(strip $(LATE)) -groups $(strip $(MANY))

bench-commands: build ../bin/bench-commands ## time the commands, the page and the metrics with 3 to 3,000 groups (EARLIER=old/bin)
	@cd .. && bin/bench-commands -programs bin -earlier '$(strip $(EARLIER))'

bench-checks: ../bin/bench-checks ## measure the cost of checking 10,000 servers, beside keepalived and ldirectord if the kernel has IPVS
	@cd .. && bin/bench-checks -runs $(call default,RUNS,3)

bench-databases: build ../bin/chaos-databases $(if $(strip $(RELEASE)),releases) ## measure the write outage of databases beside Patroni, as root (DATABASE=name, LOAD=idle)
	@cd .. && bin/chaos-databases -bench $(call default,RUNS,3) -only '$(strip $(ONLY))' -size $(strip $(DATA)) \
		-load '$(strip $(LOAD))' $(addprefix -from=,$(RELEASE)) -database '$(call default,DATABASE,postgresql mariadb)'

bench-pacemaker: build ../bin/bench-pacemaker ## measure failovers and memory beside Pacemaker, each with its defaults, as root
	@cd .. && bin/bench-pacemaker -runs $(call default,RUNS,5)

bench-moves: build ../bin/bench-moves ## count the requests that planned moves and reboots lose, beside keepalived and Pacemaker, as root (ONLY=Haven)
	@cd .. && bin/bench-moves -only '$(strip $(ONLY))'

bench-incidents: build ../bin/bench-incidents ../bin/chaos-nfs ## measure downtime with slow and hung servers beside the peers, as root (ONLY=nfs, WRITE=1)
	@cd .. && bin/bench-incidents -only '$(strip $(ONLY))' -setups '$(strip $(SETUPS))' -at-once $(strip $(AT_ONCE)) \
		-runs $(call default,RUNS,3) -deadtime '$(strip $(DEADTIME))' $(if $(strip $(WRITE)),-write)

bench-nfs: build ../bin/chaos-nfs ## measure an NFS failover beside Pacemaker in the kernel lab, as root (ONLY='.*/work', WRITE=1)
	@cd .. && bin/chaos-nfs -bench $(call default,RUNS,3) -long $(strip $(LONG_RUNS)) $(if $(strip $(WRITE)),-write) \
		-only '$(strip $(ONLY))' $(addprefix -lease=,$(LEASE)) $(addprefix -modules=,$(MODULES))

##@ Releases:
packages: ## build a release in bin/dist, and check the contents of its packages; as root also their installation
	@rm -rf ../bin/dist
	@$(MAKE) -C .. dist DIST=bin/dist
	@cd .. && HAVEN_TEST_DIST=$$PWD/bin/dist $(GOTEST) -- -count 1 -timeout 20m ./test/repository/packages

32bit: build ## run the core's tests as 386 programs, and witnesses for 386 and ARM beside this machine's nodes
	@../scripts/test-32bit

fresh: ## try the README's commands on a fresh Debian, as root, as a user and confined; needs root (DEBIAN=13)
	@DEBIAN=$(strip $(DEBIAN)) ../scripts/test-fresh

module-path: ## give a copy of the module a public path, and install it from there with go install
	@../scripts/test-module-path

demo-confined: ../bin/confine ## run the demo as in a default Docker container, and as on Ubuntu 24.04
	../bin/confine docker $(MAKE) -C .. demo
	../bin/confine ubuntu $(MAKE) -C .. demo

NUMBER = $(firstword $(subst -, ,$(VERSION)))
CHECKSUMS = test/repository/pinned/released/$(NUMBER).sha256

pin: ## rewrite this version's samples of the formats in testdata/vX.Y.Z, unless it is released (go doc ./test/repository/pinned)
	@test ! -e ../$(CHECKSUMS) || { echo "$(NUMBER) is released: set the next version in internal/version/VERSION"; exit 1; }
	cd .. && HAVEN_PIN=1 go test -count 1 -run '^TestPinned' \
		$$(git grep --untracked -l '^func TestPinned' -- '*_test.go' | xargs dirname | sort -u | sed 's,^,./,')

pin-release: pin build ## for a release, as root: pin, add the stores of real daemons, and write the checksums of all these samples
	@test $(VERSION) = $(NUMBER) || { echo "$(VERSION) is not a release: write its number and date into internal/version/VERSION"; exit 1; }
	cd .. && go run ./test/repository/stores/record test/repository/stores/testdata/v$(NUMBER)
	cd .. && find * -type f -path '*/testdata/v$(NUMBER)/*' ! -path 'bin/*' ! -path 'dist/*' | LC_ALL=C sort | xargs sha256sum >$(CHECKSUMS)
