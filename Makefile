# What a developer does with kvstore. `make` alone explains the targets.

SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

SEEDS    ?= 300# of the simulated cluster
FROM     ?= 1# the first of them
FUZZTIME ?= 10s# for each fuzz target
ARCHS    ?= amd64 arm64# of the packages
PACKAGES ?= ./...# for race and bench-once
HELM     := tests/conda kubernetes-helm=4.2 helm
TOOL     := go tool -modfile=tests/tools.mod

# All tests share one compilation. `make lint` runs vet.
TEST := go test -tags invariants -vet=off
# This runs the tests of a suite, and fails if one of them did not run. tests/need says how a test gets into a suite.
SUITE := go run ./tests/suite -tags invariants
# Tests wait much of their time, so there is one process more than there are processors.
SIDE_BY_SIDE := -timeout 30m -p $$(($$(getconf _NPROCESSORS_ONLN) + 1))
# The profile makes a build take much longer, so it has a name that go does not find by itself.
PROFILE := benchmarks/cpu.pgo
# With PGO=off, the program and the packages are built without it.
export PGO ?= $(PROFILE)

.PHONY: build cross package test test-times test-all test-rest test-sim test-release test-arm64 test-engines test-alerts test-packages test-helm test-kubernetes manifests test-libraries test-moving test-s3 test-s3-large race sim search replay test-memory hit-rate chaos differ soak test-large fuzz lint costs bench bench-results bench-scale bench-big bench-datacenters bench-durable bench-spike bench-moving bench-once profile cover cover-ways check help

build: ## build ./kvstore, optimised by a profile
	go build -pgo=$(PGO) -o kvstore .

# Optimizations would only cost time here.
cross: ## check that the program compiles and links for linux/arm64 and darwin/arm64
	for os in linux darwin; do CGO_ENABLED=0 GOOS=$$os GOARCH=arm64 go build -gcflags='all=-N -l -dwarf=false' -o /dev/null .; done

package: ## build a .deb, a .tar.gz, a container image and the Helm chart in dist/, for ARCHS="amd64 arm64"
	deploy/package dist $(ARCHS)

# By itself each family of the simulator runs its first seed. `make test-sim` runs SOME_SEEDS, and `make test-release` MORE_SEEDS.
SOME_SEEDS := -seeds=4 -bank=3 -blackouts=4 -order=3 -steps=3 -previews=3 -strict=6 -logs=8 -failovers=6 -elements=4 -streams=3 -reads=3 -evictions=2 -resets=2 -documents=2 -carts=9 -databases=6
MORE_SEEDS := -seeds=20 -bank=9 -blackouts=40 -order=10 -steps=20 -repeaters=40 -roamers=20 -instants=12 -previews=20 -strict=18 -logs=36 -failovers=16 -elements=16 -streams=8 -reads=8 -evictions=6 -resets=6 $\
	-documents=4 -carts=60 -databases=60 -centres=5 -outages=3 -removals=2 -races=3 -illnesses=4 -handovers=20

# The simulator takes longest, so it begins first. Six tests of a package run at once, because those of whole nodes mostly wait.
test: ## run the quick suite, as go test ./... does, but with the checks of invariants; needs only Go
	@dir=$$(mktemp -d); trap 'rm -rf "$$dir"' EXIT; \
	echo "== compiling kvstore"; go build -tags invariants -ldflags=-w -o "$$dir/kvstore" .; \
	echo "== unit tests, the simulator's scenes and one real cluster; a line for each package"; \
	KVTEST_BINARY=$$dir/kvstore $(SUITE) quick ./tests/sim ./... -vet=off $(SIDE_BY_SIDE) -parallel 6 $(FLAGS); \
	echo "== passed in $$SECONDS s"

test-times: ## run test, and print the CPU time of each package and the ten slowest tests
	@log=$$(mktemp); trap 'rm -f "$$log"' EXIT; failed=0; \
	$(MAKE) test FLAGS='-count=1 -v -exec $(CURDIR)/tests/timed' >"$$log" 2>&1 || failed=1; \
	grep 's of CPU' "$$log" | sort -rn; sed -nE 's/^--- [A-Z]+: (\w+) \((.*)s\)$$/\2 s: \1/p' "$$log" | sort -rn | sed -n 1,10p; \
	grep -E '^(--- FAIL|== )' "$$log"; exit $$failed

test-all: test ## run test, test-rest and test-sim; installs what they need
	$(MAKE) test-rest
	$(MAKE) test-sim

# Real nodes do not run beside the long unit tests, which keep all processors busy. Each package runs a cluster for each
# processor, so there are no more packages at once than processors. The longest ones begin first.
test-rest: ## run the long tests, real clients, comparisons with Redis, a browser, moves, upgrades and chaos
	tests/install
	dir=$$(mktemp -d); trap 'rm -rf "$$dir"' EXIT; failed=0; go build -ldflags=-w -o "$$dir/kvstore" .; \
	KVTEST_BINARY=$$dir/kvstore $(SUITE) long ./tests/operating ./tests/compat $$(go list ./tests/... | grep -vx kvstore/tests/sim) \
		-vet=off -timeout 30m || failed=1; \
	$(SUITE) long $$(go list ./... | grep -v ^kvstore/tests) -vet=off -timeout 30m || failed=1; exit $$failed

# Yields would double the time. `make sim` has them.
test-sim: ## run the simulator's SUITES=long and some seeds with its deterministic runtime; INTERLEAVING=1 gives another order of goroutines
	@tests/sim/run $(or $(SUITES),long) -yields=0 -interleaving=$(or $(INTERLEAVING),0) $(SOME_SEEDS)

test-release: ## run what CI leaves out for its time: the suite release, more seeds, race, cross, test-arm64, test-engines, the optimised packages
	tests/install
	failed=0; $(SUITE) release $$(go list ./... | grep -vx kvstore/tests/sim) -vet=off -timeout 0 || failed=1; \
	tests/sim/run quick,release -yields=0 -interleaving=$(or $(INTERLEAVING),0) $(MORE_SEEDS) || failed=1; \
	$(MAKE) --keep-going -j1 sim FROM=1000000 SEEDS=40 replay race cross test-arm64 test-engines test-packages || failed=1; exit $$failed

test-arm64: ## run the program for arm64 under qemu: the demo, its directories, and mixed clusters; needs Debian's qemu-user
	tests/install
	tests/arm64

test-engines: ## check the modules that measure the engine and durable writes beside others
	for module in engine durable; do go -C benchmarks/$$module vet ./...; go -C benchmarks/$$module test -vet=off -run . ./...; done

test-alerts: ## check deploy/alerts.yml against made-up series, with promtool
	tests/install
	cases=tests/operating/testdata/alerts.yml; for alert in $$(sed -n 's/^ *- alert: //p' deploy/alerts.yml); do \
		grep -q "alertname=\"$$alert\"" $$cases || { echo "$$cases has no case for $$alert"; exit 1; }; done; \
	promtool check rules deploy/alerts.yml; promtool test rules $$cases

test-packages: ## install and use the packages of this machine's architecture; needs Debian, and root or sudo
	tests/install
	tests/packages/run

test-helm: ## the same, and render the chart with Helm and run its pods; needs micromamba too
	tests/install
	helm=$$($(HELM)); tests/packages/run -helm="$$helm"

test-kubernetes: ## install, upgrade, scale, drain and restore the chart in Kubernetes without a kubelet; needs micromamba, and root or sudo
	tests/kubernetes/run

manifests: ## generate deploy/kubernetes*.yaml from the chart; needs micromamba
	helm=$$($(HELM)); deploy/manifests "$$helm" deploy

test-libraries: ## run each row of the manual's table of client libraries with each profile, and kill that client's node
	tests/install
	$(TEST) ./tests/compat -run '^TestEveryLibrarySurvivesItsNode$$' -count=1 -v

test-moving: ## import, move and export with Redis 6.2, Redis 8.8, Valkey 9.1, Kvrocks 2.14 and the last release too, and large data; needs micromamba
	tests/install
	servers=$$(tests/moving/servers); kvrocks=$$(tests/conda kvrocks=2.14 kvrocks); \
		go test -tags moving ./tests/moving -run . -count=1 -timeout 0 -large -servers="$$servers" -kvrocks="$$kvrocks"

test-s3: ## back up three nodes with MB=8 each to SeaweedFS on loopback, and restore them, through kills of the store for AWAY=45s; needs micromamba
	weed=$$(tests/s3/server); $(TEST) -tags invariants,s3 ./tests/s3 -run . -count=1 $(if $(MB),-v) -timeout 0 -weed="$$weed" -mb=$(or $(MB),8) -away=$(or $(AWAY),45s)

test-s3-large: ## the same with 2 GB at each node; needs 20 GB of disk
	$(MAKE) test-s3 MB=2000

race: ## run the tests of PACKAGES=./... under the race detector
	CGO_ENABLED=1 $(TEST) -race -timeout 30m -run . $$(go list $(PACKAGES) | grep -v '/tests')

# Two processes, each with one processor, take every other seed. Each says once a minute how far it is; what was
# stopped goes on with the seed after that as FROM.
sim: ## run the simulated cluster; SEEDS=300 says how many schedules, FROM=1 which is the first
	dir=$$(mktemp -d); trap 'rm -rf "$$dir"' EXIT; failed=0; go run ./tests/sim/replay -c -o "$$dir/sim"; cd tests/sim; \
	"$$dir/sim" -test.list . | grep -x TestSim; \
	run() { "$$dir/sim" -test.run '^TestSim$$' -test.timeout 0 -stride=2 "$$@"; }; \
	run -seed=$$(($(FROM) + 1)) -seeds=$$(($(SEEDS) / 2)) & \
	run -seed=$(FROM) -seeds=$$((($(SEEDS) + 1) / 2)) || failed=1; \
	wait $$! || failed=1; exit $$failed

search: ## search the rules of the replicated log for faults, with SEEDS=300 for each kind of cluster, from FROM=1
	$(TEST) ./cluster/raft -run '^TestSearchLonger$$' -count=1 -v -timeout 0 -seeds=$(SEEDS) -seed=$(FROM)

replay: ## check that a simulated run repeats exactly, for one seed of each profile; prints their fingerprints
	go run ./tests/sim/replay -v -run '^TestReplay$$' -seed=1000000 $(FLAGS) | awk '{ print } /^--- PASS/ { ran = 1 } END { exit !ran }'

test-memory: ## send every kind of large request with 50 clients to nodes of 256 MiB, and check their peaks
	go test ./tests/operating -run MemoryBudget -count=1 -v -timeout 0 -memory

hit-rate: ## compare the hits of a bounded cache of three nodes with those of Redis and of exact LRU
	tests/install
	go test ./tests/operating -run HitRate -count=1 -v -hit-rate=30s

chaos: ## break a real cluster, its nodes in network namespaces, under real clients; FOR=10m says how long
	tests/install
	$(TEST) ./tests/chaos -run Chaos -count=1 -v -timeout 0 -seed=0 -for=$(or $(FOR),10m)

# SEED=7 repeats the stories of a run. A failure prints its STORY, which has to come from the environment.
# ALL=1 goes on after a difference.
differ: $(if $(PROGRAM),,build) ## look for replies of a cluster that Redis could not give, FOR=1m; PROGRAM=FILE tests another build; needs micromamba
	redis=$$(tests/conda redis-server=8.8 redis-server); kvrocks=$$(tests/conda kvrocks=2.14 kvrocks); dir=$$(mktemp -d); trap 'rm -rf "$$dir"' EXIT; \
	$(if $(PROGRAM),,go build -tags invariants -ldflags=-w -o "$$dir/kvstore" .;) \
	go run -tags invariants ./tests/differ -kvstore="$(or $(abspath $(PROGRAM)),$$dir/kvstore)" -release="$(abspath $(or $(PROGRAM),kvstore))" \
		-redis="$$redis" -kvrocks="$$kvrocks" -for=$(or $(FOR),1m) $(if $(SEED),-seed=$(SEED)) $(if $(ALL),-all) -story="$${STORY:-}"

# The directory keeps all samples, and two profiles of the heap for `go tool pprof -diff_base`.
soak: ## keep three nodes under load and restarts for FOR=1h; check the data, and that nothing grows
	$(TEST) ./tests/soak -run Soak -count=1 -v -timeout 0 -artifacts -outputdir "$$(mktemp -d)" -for=$(or $(FOR),1h)

test-large: ## run each command on a large collection in all arrangements, on slow simulated processors
	$(TEST) ./tests/sim -run '^TestSizeAloneFailsNothing$$' -count=1 -timeout 0 -large=12

fuzz: ## run every fuzz target for FUZZTIME=10s
	grep -rno --include='*_test.go' '^func Fuzz[A-Za-z0-9_]*' . | sort | while IFS=: read -r file _ func; do \
		echo "== $$(dirname "$$file") $${func#func }"; \
		go test "$$(dirname "$$file")" -run '^$$' -fuzz "^$${func#func }\$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 20x; \
	done

lint: ## gofmt, vet, modernizers, staticcheck, govulncheck; ShellCheck and ESLint on new files
	tests/install
	tests/lint

costs: ## print the pinned costs of common operations, and their statements beside those of the last release
	@cat tests/costs/costs.txt; echo
	go run ./tests/costs/statements

bench: ## compare with redis-server, side by side, and print the table
	tests/install
	go run ./benchmarks

bench-results: ## measure the tables and the chart of benchmarks/README.md, and write them; needs Redis and Kvrocks
	go run ./benchmarks -publish

bench-scale: ## measure 3 to 60 nodes, and count at 100 simulated nodes
	go run ./benchmarks -only scale
	go test ./tests/sim -run '^TestScale$$|DeadMachineHoldsUp|WorkFalls|ManyMachinesServe' -count=1 -v -timeout 0 -scale=100 -loaded=30

bench-big: ## measure GB=4 of data a node in a tenth as much memory, beside Kvrocks and in a cluster; needs root
	go run ./benchmarks/big -gb $(or $(GB),4) $(FLAGS)

bench-datacenters: ## measure two data centres on a slow, lossy and cut link; FLAGS=-publish writes the table; needs root
	go run ./benchmarks/datacenters $(FLAGS)

# etcd is built from its makers' module, because Debian and conda-forge have only its old line 3.4.
bench-durable: ## measure flushed writes beside Redis, Kvrocks and etcd on slow and quick disks; FLAGS=-failover kills the leader, and -publish writes the tables; needs root and micromamba
	redis=$$(tests/conda redis-server=8.8 redis-server); kvrocks=$$(tests/conda kvrocks=2.14 kvrocks); dir=$$(mktemp -d); trap 'rm -rf "$$dir"' EXIT; \
	ln -s "$$redis" "$$kvrocks" "$$dir"; go -C benchmarks/durable build -o "$$dir/etcd" go.etcd.io/etcd/server/v3; \
	go -C benchmarks/durable build -o "$$dir/durable" .; PATH=$$dir:$$PATH "$$dir/durable" $(FLAGS)

bench-spike: ## measure what is served before, during and after a spike; FLAGS=-publish writes the table; needs root
	go run ./benchmarks/spike $(FLAGS)

bench-moving: ## time an import beside redis-cli --pipe, and the lag and the pause of a live move; FLAGS=-publish writes the table
	tests/install
	go test ./tests/moving -run '^$$' -bench . -benchtime 1x -timeout 0 -v $(FLAGS)

bench-once: ## run each Go benchmark of PACKAGES=./... once, to see that it works
	$(TEST) -run '^$$' -bench . -benchtime 1x $(PACKAGES)

profile: ## renew benchmarks/cpu.pgo, by which the compiler knows what is called most, from short runs of the benchmarks; FLAGS=-program=FILE saves the build
	tests/install
	dir=$$(mktemp -d); trap 'rm -rf "$$dir"' EXIT; GOFLAGS=-trimpath go run ./benchmarks -only pgo -profile "$$dir" $(FLAGS); \
	go tool pprof -proto "$$dir"/*.cpu.pprof > "$$dir"/merged; mv "$$dir"/merged $(PROFILE)

cover: ## write coverage.out and print the total
	$(TEST) -run . -coverpkg=./... -coverprofile=coverage.out ./...
	go tool cover -func=coverage.out | tail -1

# A program writes its counts only if its main package is covered too.
WAYS := kvstore/server,kvstore/cluster/coordinator/...
cover-ways: ## list the functions of server and coordinator that neither differ, FOR=10m, nor the simulator reaches; needs micromamba
	dir=$$(mktemp -d); trap 'rm -rf "$$dir"' EXIT; failed=0; \
	go build -tags invariants -coverpkg=kvstore,$(WAYS) -o "$$dir/kvstore" .; \
	GOCOVERDIR=$$dir $(MAKE) differ PROGRAM="$$dir/kvstore" FOR=$(or $(FOR),10m) ALL=1 || failed=1; \
	$(TEST) -run . -timeout 0 -coverpkg=$(WAYS) ./tests/sim -args -test.gocoverdir="$$dir" || failed=1; \
	go tool covdata textfmt -i "$$dir" -pkg $(WAYS) -o coverage.out; \
	go tool cover -func=coverage.out | awk '$$3 == "0.0%" || $$1 == "total:"'; exit $$failed

check: ## run .ci/run: everything that must hold before a change is merged
	.ci/run

help: ## print this
	@grep -E '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | awk -F ':.*## ' '{ printf "make %-13s %s\n", $$1, $$2 }'
