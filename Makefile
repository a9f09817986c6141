# Each goal installs what it needs (scripts/build/setup.sh). CONTRIBUTING.md describes the test tiers.
#
#   make build       leave the release programs dbos and dbos-server in target/release
#   make history     also leave the history service beside it
#   make demo        leave a quick build at target/quick/dbos, and run jobs through crashes and a rollback with it [ARGS=--keep]
#   make example-workflows   run two durable-workflow applications, and kill them and a leader
#   make install     install the programs, completions and man pages [PREFIX=/usr/local] [DESTDIR=] [NO_HISTORY=1]
#   make uninstall   remove them [PREFIX=/usr/local]
#   make dist        leave a .deb, a tarball and the Python wheel in target/dist [NO_HISTORY=1]
#   make image       leave Linux and an initramfs with dbos as process 1 in target/image (docs/operating/boot.md)
#   make boot        start a cluster of three QEMU guests from that image [PORT=6440]; make boot-down stops them
#
#   make check       format, clippy, shellcheck, ruff, mypy, ESLint, tsc, licences and repository rules
#   make quick       unit, SQL-logic and golden tests and a few seeds, on the quick build
#   make test        every feature, real clusters, PostgreSQL as oracle, each injected bug [TEST_PROFILE=release]
#   make test-long   the long tier on the release build, in parts [MINUTES=10]
#                    [PARTS='lint quick release simulator torture kernel clients applications transact mount services slurm spark upgrade boot report']
#   make torture     kill, pause and cut off nodes under load, and check the histories [MINUTES=10]
#   make sim         run the seeded simulator: SEED=0 RUNS=100 [MUTATION=name]
#   make sim-mutations   count the seeds that it takes to find each injected bug
#   make sim-small   minimise the run that finds each injected bug [MUTATION=name]
#   make fuzz        fuzz the decoders of clients' and nodes' messages by coverage [FUZZ_SECONDS=60] [ONLY=name]
#   make audit       check security advisories, where their database can be reached
#
#   make repro       the paper's nine results; ONLY=published measures all of docs/report,
#                    and ONLY=beyond,further,costs runs every other figure (docs/performance/benchmarks.md)
#                    [FULL=1|SMOKE=1] [ONLY=name] [AGAIN=1] [REPEATS=5] [BUDGET=minutes] [BASE=path/to/another/dbos]
#   make bench       run the micro-benchmarks, the engine benchmark and bench-budgets
#   make bench-budgets   count a node's instructions, wake-ups, syncs and requests per operation [ARGS=--help]
#   make bench-compare BASE=rev   compare the micro-benchmarks of the working tree with a revision
#   make bench-mount   as root, compare the mount with MooseFS, SeaweedFS and ext4 [ARGS=--help]

CARGO ?= cargo
MINUTES ?= 10
FUZZ_SECONDS ?= 60
PREFIX ?= /usr/local
TEST_PROFILE ?= ci
CARGO_TARGET_DIR ?= $(CURDIR)/target
override CARGO_TARGET_DIR := $(abspath $(CARGO_TARGET_DIR))
export CARGO_TARGET_DIR
export ROCKSDB_LIB_DIR = $(shell scripts/build/rocksdb.sh --where)
export ROCKSDB_STATIC = 1
# Most tests wait for a cluster instead of computing, so two run per processor.
export RUST_TEST_THREADS ?= $(shell expr 2 \* $$(nproc))
export NEXTEST_TEST_THREADS ?= $(RUST_TEST_THREADS)
# raft-proto's build script panics on a PROTOC that is newer than 3.x. Without one it uses its own.
unexport PROTOC

# Every command selects the whole workspace: with -p, dependencies get other features and are compiled again.
TEST = $(CARGO) test --locked --workspace
# Without the default features, the benchmarks have no clients for gRPC, etcd, Redis and NATS.
QUICK_CARGO = scripts/build/with-rocksdb.sh $(CARGO)
QUICK = --locked --workspace --profile quick --no-default-features
TOOLCHAIN = CARGO="$(CARGO)" scripts/build/toolchain.sh
CI_CARGO = CARGO="$(CARGO)" scripts/build/ci-cargo.sh
CI_TEST = $(CI_CARGO) test --locked --workspace --profile ci
TEST_CARGO = $(if $(filter ci,$(TEST_PROFILE)),$(CI_CARGO),$(CARGO))
BUILD_TESTS = $(TEST_CARGO) test --locked --workspace --profile $(TEST_PROFILE) --no-run
# cargo-nextest runs the tests of all binaries in one pool. Without it, cargo runs one binary at a time.
NEXTEST = $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/dbos/nextest
FIND_NEXTEST = PATH="$$PATH:$(NEXTEST)/bin"
HAS_NEXTEST = $(FIND_NEXTEST) $(CARGO) nextest --version >/dev/null 2>&1
RUNNER = $(shell $(HAS_NEXTEST) && echo nextest run --cargo-profile || echo test --profile)
RUN_TESTS = $(FIND_NEXTEST) $(TEST_CARGO) $(RUNNER) $(TEST_PROFILE) --locked --workspace --no-fail-fast
NO_WARNINGS = scripts/build/no-warnings.sh env
# The simulator has a build of its own, so that no other test runs code with injected bugs.
SIMULATOR = --features kernel-sim/injected-bugs --test simulator
# The Python environment and the Node.js packages of the client suite.
CLIENTS = $(CARGO_TARGET_DIR)/clients
ESLINT = NODE_PATH="$(CLIENTS)/eslint/node_modules" "$(CLIENTS)/eslint/node_modules/.bin/eslint" \
  --config kernel-db/tests/clients/eslint/config.cjs
PYTHON_TEST = DBOS_BINARY="$(CARGO_TARGET_DIR)/$(TEST_PROFILE)/dbos" "$(CLIENTS)/python/bin/python" -m pytest --quiet services/python
# The applications of the long tier.
APPLICATIONS = $(CARGO_TARGET_DIR)/applications
# The Python environment with Spark, pgjdbc and Ray, for scheduler/examples.
SPARK = $(CARGO_TARGET_DIR)/spark
# pjdfstest and fsx for the mount's long tests, and the peers of its benchmark.
MOUNT_TOOLS = $(CARGO_TARGET_DIR)/mount-tools
# The test of DBOS Transact for Rust is a crate outside the workspace.
TRANSACT_MANIFEST = --manifest-path kernel-db/tests/clients/transact_rust/Cargo.toml
TRANSACT_CRATE = $(TRANSACT_MANIFEST) --locked --target-dir "$(CLIENTS)/rust"
# The history service is a workspace of its own. Only `make history` optimises DataFusion.
HISTORY_TARGET = $(CARGO_TARGET_DIR)/history
HISTORY_MANIFEST = --manifest-path services/history/Cargo.toml
HISTORY_CRATE = $(HISTORY_MANIFEST) --locked --target-dir "$(HISTORY_TARGET)"
HISTORY_CARGO_TEST = RUSTC_WORKSPACE_WRAPPER=clippy-driver $(CARGO) test $(HISTORY_CRATE)
HISTORY_TEST = mkdir -p "$(HISTORY_TARGET)/debug" && ln -sf ../../$(TEST_PROFILE)/dbos "$(HISTORY_TARGET)/debug/dbos" && \
  $(HISTORY_CARGO_TEST)
PACKAGED = $(if $(NO_HISTORY),build,history)
# Announces a step that may take minutes.
STEP = @printf '\n== %s\n' >&2
# As STEP, and it also runs the step's command and records its time.
TIMES = $(CARGO_TARGET_DIR)/test-times
TIMED = scripts/build/step.sh "$(TIMES)"
# With another CARGO_TARGET_DIR, `dbos` of profile $1 still appears in target/$1.
LINK_BINARY = [ "$(CARGO_TARGET_DIR)" = "$(CURDIR)/target" ] || \
  { mkdir -p target/$1 && ln -sf "$(CARGO_TARGET_DIR)/$1/dbos" target/$1/dbos; }
WITH_HISTORY = HISTORY_BINARY="$(if $(NO_HISTORY),,$(HISTORY_TARGET)/release/dbos-history)"

.PHONY: build quick-build history demo example-workflows install uninstall dist image boot boot-down quick test test-long torture repro repro-publish check fuzz audit bench bench-budgets bench-compare bench-mount sim sim-mutations sim-small rocksdb any-rocksdb setup setup-history setup-check setup-test setup-nextest setup-long setup-applications setup-transact setup-spark clean
.DEFAULT_GOAL := build
# Two goals may install packages; cargo uses all cores by itself.
.NOTPARALLEL:

setup:
	$(STEP) 'Checking the tools and the crates'
	@scripts/build/setup.sh build
	@$(TOOLCHAIN) .

setup-history: setup
	@$(TOOLCHAIN) services/history

setup-check: setup
	@$(TOOLCHAIN) . clippy fmt
	@scripts/build/setup.sh check
	@scripts/build/clients.sh check "$(CLIENTS)"

setup-test: setup
	@scripts/build/setup.sh test
	@scripts/build/clients.sh test "$(CLIENTS)"
	@scripts/build/duckdb.sh "$(CLIENTS)/duckdb"

setup-nextest:
	@$(HAS_NEXTEST) || scripts/build/conda.sh cargo-nextest "$(NEXTEST)" || \
	  echo 'cargo-nextest: the slower `cargo test` runs the tests instead' >&2

setup-long: setup
	@scripts/build/setup.sh long
	@scripts/build/clients.sh long "$(CLIENTS)"
	@scripts/build/duckdb.sh "$(CLIENTS)/duckdb"
	@scripts/build/mount-tools.sh tests "$(MOUNT_TOOLS)"
	@scripts/build/mount-tools.sh peers "$(MOUNT_TOOLS)"
	$(CARGO) build $(TRANSACT_CRATE)

setup-applications:
	@scripts/build/setup.sh applications
	@nice scripts/build/applications.sh "$(APPLICATIONS)"

setup-transact:
	@nice scripts/build/transact.sh "$(CLIENTS)/transact"

setup-spark:
	@scripts/build/setup.sh spark
	@nice scripts/build/spark.sh "$(SPARK)"

rocksdb: setup
	$(STEP) 'Building RocksDB'
	@scripts/build/rocksdb.sh

build: rocksdb
	$(STEP) 'Compiling dbos with full optimisation'
	$(CARGO) build --release --locked --bin dbos --bin dbos-server
	@$(call LINK_BINARY,release)

any-rocksdb: setup
	$(STEP) 'Installing or building RocksDB'
	@scripts/build/with-rocksdb.sh

quick-build: any-rocksdb
	$(STEP) 'Compiling the quick build of dbos'
	$(QUICK_CARGO) build $(QUICK) --bin dbos --bin dbos-server
	@$(call LINK_BINARY,quick)

history: setup-history build
	$(STEP) 'Compiling the history service and DataFusion'
	$(CARGO) build --release $(HISTORY_CRATE)
	@ln -sf ../history/release/dbos-history "$(CARGO_TARGET_DIR)/release/dbos-history"

demo: quick-build
	$(STEP) 'Running the demo'
	@target/quick/dbos demo $(ARGS)

example-workflows: build
	@scripts/build/setup.sh check
	@scripts/build/clients.sh test "$(CLIENTS)"
	@"$(CLIENTS)/python/bin/python" services/workflows/examples/demo.py target/release/dbos

# Under sudo, cargo is usually not in PATH: run `make history` first.
install: $(if $(SUDO_USER),,$(PACKAGED))
	@$(WITH_HISTORY) scripts/package/install.sh "$(CARGO_TARGET_DIR)/release/dbos" "$(PREFIX)"

uninstall:
	@scripts/package/install.sh --uninstall "$(PREFIX)"

dist: $(PACKAGED)
	@scripts/build/setup.sh dist
	@CARGO="$(CARGO)" scripts/build/pgo.sh "$(CARGO_TARGET_DIR)/release/dbos" "$(CARGO_TARGET_DIR)/pgo"
	@$(WITH_HISTORY) scripts/package/dist.sh "$(CARGO_TARGET_DIR)/pgo/dbos" target/dist
	@scripts/build/clients.sh dist "$(CLIENTS)"
	@scripts/package/wheel.sh "$(CLIENTS)/python/bin/python" target/dist

image: build
	@scripts/build/setup.sh image
	@scripts/boot/image.sh "$(CARGO_TARGET_DIR)/release/dbos-server" target/image

boot: image
	@scripts/build/setup.sh boot
	@scripts/boot/boot.sh up target/boot target/image $(PORT)

boot-down:
	@scripts/boot/boot.sh down target/boot

# The skipped tests start nodes, or take tens of seconds without optimisation. `make test` runs them.
quick: quick-build
	$(STEP) 'Compiling and running the quick tests'
	$(QUICK_CARGO) test $(QUICK) --lib --bins --test sql --test wire_pg --test golden --test reference -- --quiet \
	  --skip event_loop::tests:: --skip state_store_and_fake_agree --skip what_a_query_keeps_is_bounded_in_bytes
	$(STEP) 'Compiling the simulator and running a few seeds'
	$(QUICK_CARGO) test $(QUICK) $(SIMULATOR) -- --quiet quick_

# The history service and the simulator are built while the other tests run, and are linted here.
test: setup-history setup-test setup-nextest $(if $(filter ci,$(TEST_PROFILE)),any-rocksdb,rocksdb)
	@$(TOOLCHAIN) . clippy
	@rm -rf "$(TIMES)"
	@$(TIMED) 'Compiling the tests (1 of 5)' '$(BUILD_TESTS)'
	@$(TIMED) 'Running the tests of the workspace (2 of 5)' \
	  'scripts/build/overlap.sh '\''$(HISTORY_CARGO_TEST) --no-run; $(BUILD_TESTS) $(SIMULATOR)'\'' env $(RUN_TESTS)'
	@$(TIMED) 'Testing the history service (3 of 5)' '$(NO_WARNINGS) $(HISTORY_CARGO_TEST) --no-run && $(HISTORY_TEST)'
	@$(TIMED) 'Testing the Python package (4 of 5)' '$(PYTHON_TEST) -m "not long" --junitxml "$(TIMES)/python.xml"'
	@$(TIMED) 'Running the simulator (5 of 5)' '$(NO_WARNINGS) $(BUILD_TESTS) $(SIMULATOR) && $(RUN_TESTS) $(SIMULATOR)'
	@scripts/build/test-times.py "$(TIMES)"

LONG_PARTS = lint quick release simulator torture kernel clients applications transact mount services slurm spark upgrade boot report
PARTS ?= $(LONG_PARTS)
LONG = $(TEST) --release --no-fail-fast
RUSTDOC = RUSTDOCFLAGS="-D warnings -A rustdoc::private-intra-doc-links" $(CI_CARGO) doc --no-deps --document-private-items
.PHONY: $(LONG_PARTS:%=long-%) long-build
test-long: $(PARTS:%=long-%)

# Tests of one crate run the binaries of others.
long-build: setup-long rocksdb
	$(CARGO) build --release --locked --workspace --all-targets

long-lint: setup
	$(RUSTDOC) --profile ci --locked --workspace
	$(RUSTDOC) $(HISTORY_CRATE) --lib --examples
	$(CARGO) clippy $(TRANSACT_CRATE) -- -D warnings

# What a new user does first, on the binary that `make demo` builds.
long-quick: setup-test demo quick
	$(QUICK_CARGO) test $(QUICK) --test commands --test mount -- --test-threads 1 \
	  quick_build:: the_first_example_of_the_readme the_tutorial

long-release:
	$(MAKE) test TEST_PROFILE=release

long-simulator: rocksdb
	$(LONG) $(SIMULATOR) -- --ignored long_

long-torture: long-build torture
	$(LONG) --test torture -- --ignored long_

# The test of overload bounds a time, so it runs alone.
long-kernel: long-build
	$(LONG) --test node_cluster --test differential --test isolation -- --ignored long_ --skip long_overload
	$(LONG) --test node_cluster -- --ignored long_overload

long-clients: long-build
	$(LONG) --test clients -- --ignored long_ --skip long_transact_python_suite --skip languages:: --skip applications::

# The applications compute more than they wait, so one runs per processor. Gitea and n8n need micromamba.
long-applications: setup-applications rocksdb
	$(LONG) --test clients -- --ignored applications::long_$(ONLY) --test-threads $$(nproc) \
	  $$(for part in gitea n8n; do [ -e "$(APPLICATIONS)/$$part/installed" ] || echo --skip long_$$part; done)

long-transact: setup-transact long-build
	$(LONG) --test clients --test commands -- --ignored languages::long_ --test-threads 1
	$(LONG) --test clients -- --ignored long_transact_python_suite

long-mount: long-build
	$(LONG) --test mount -- --ignored long_

# These tests need the machine for themselves.
ALONE = long_three_nodes_of_4_gib long_a_flood_of_submissions
long-services: override TEST_PROFILE = release
long-services: long-build
	$(LONG) --test commands --test scheduler --test dbfs --test ipc -- --ignored long_ \
	  --skip live_upgrade::long_ --skip boot:: --skip slurm_commands:: --skip languages:: $(ALONE:%=--skip %)
	$(LONG) --test commands -- --ignored --test-threads 1 $(ALONE)
	$(HISTORY_TEST) -- --ignored long_
	$(PYTHON_TEST) -m long

long-slurm: long-build
	scripts/build/peers.sh "$(CARGO_TARGET_DIR)/peers"
	scripts/build/venv.sh "$(CLIENTS)/slurm-tools"
	"$(CLIENTS)/slurm-tools/bin/pip" install --quiet -r services/dbos/tests/commands/jobs/transcripts/tools/requirements.txt
	$(LONG) --test commands -- --ignored slurm_commands::long_

long-spark: setup-spark build
	"$(SPARK)/bin/python" -B scheduler/tests/spark/run.py "$(CARGO_TARGET_DIR)/release/dbos" $(ARGS)

LAST_RELEASE = e5c75c87
RELEASED ?= $(CARGO_TARGET_DIR)/released/$(LAST_RELEASE)/release/dbos
$(CARGO_TARGET_DIR)/released/%/release/dbos: | rocksdb
	mkdir -p "$(CARGO_TARGET_DIR)/released/$*/source"
	git archive $* | tar -x -C "$(CARGO_TARGET_DIR)/released/$*/source"
	cd "$(CARGO_TARGET_DIR)/released/$*/source" && $(CARGO) build --release --locked --bin dbos --target-dir ..

long-upgrade: setup-long rocksdb $(RELEASED)
	$(CARGO) build --release --locked --workspace --features kernel-node/next-version --bin dbos-server
	cp "$(CARGO_TARGET_DIR)/release/dbos-server" "$(CARGO_TARGET_DIR)/release/dbos-next-version"
	cp "$(RELEASED)" "$(CARGO_TARGET_DIR)/release/dbos-released"
	$(LONG) --test commands -- --ignored live_upgrade::long_
	$(LONG) --test upgrade -- --ignored long_

long-boot: long-build
	$(LONG) --test commands -- --ignored boot::long_ boot::systemd::long_

# The figures of the archive, of the mount's peers and of migrations need further programs.
long-report: export PATH := $(PATH):$(HISTORY_TARGET)/debug
long-report: long-build
	@scripts/build/setup.sh bench-mount
	@scripts/build/mount-tools.sh peers "$(MOUNT_TOOLS)"
	@scripts/build/applications.sh "$(APPLICATIONS)" airflow wagtail
	@scripts/build/transact.sh "$(CLIENTS)/transact" go
	$(CARGO) build $(HISTORY_CRATE)
	$(LONG) --test smoke --test shapes -- --ignored long_

torture: rocksdb
	TORTURE_MINUTES=$(MINUTES) $(TEST) --release --test torture -- --nocapture

# Results go to target/repro/SCALE and outlive an interruption: the same command goes on. Peers are fetched as Debian
# packages into target/peers, which needs no root; where that fails they are reported as not installed. DBOS_PEERS: others.
SCALE = $(if $(FULL),full,$(if $(SMOKE),smoke,default))
repro: setup-test build
	$(CARGO) build --release --locked --bin paper-repro --bench engine
	@[ -n "$$DBOS_PEERS" ] || scripts/build/peers.sh "$(CARGO_TARGET_DIR)/peers"
	@scripts/build/mount-tools.sh moosefs "$(MOUNT_TOOLS)"
	DBOS_PEERS="$${DBOS_PEERS-$$([ ! -f "$(CARGO_TARGET_DIR)/peers/complete" ] || echo "$(CARGO_TARGET_DIR)/peers")}" \
	  "$(CARGO_TARGET_DIR)/release/paper-repro" --scale $(SCALE) $(if $(ONLY),--only "$(ONLY)") $(if $(AGAIN),--again) \
	  $(if $(REPEATS),--repeats $(REPEATS)) $(if $(BUDGET),--minutes $(BUDGET)) $(if $(BASE),--base "$(BASE)")

# Copies the group `published` of the last report of that scale to docs/report, and its headlines into the README.
# Published figures that it lacks stay. With ONLY=, it replaces only those figures.
repro-publish:
	"$(CARGO_TARGET_DIR)/release/paper-repro" --scale $(SCALE) --publish $(if $(ONLY),--only "$(ONLY)") \
	  $(if $(REPEATS),--repeats $(REPEATS))

check: setup-history setup-check any-rocksdb
	$(STEP) 'Checking formats, scripts, Python and JavaScript'
	$(CARGO) fmt --all --check
	shellcheck --severity=warning .ci/run scripts/*/*.sh scripts/package/debian/* services/dbos/tests/commands/boot/*.sh scheduler/examples/*.sh
	"$(CLIENTS)/python/bin/ruff" check --no-cache kernel-db/tests/clients services/dashboard/tests services/dbos/tests services/history/tests services/python services/workflows bench/duckdb bench/mount scripts/build/*.py ipc/examples scheduler/examples scheduler/tests/spark
	"$(CLIENTS)/python/bin/ruff" format --no-cache --check kernel-db/tests/clients services/dashboard/tests services/dbos/tests services/history/tests services/python services/workflows bench/duckdb bench/mount scripts/build/*.py ipc/examples scheduler/examples scheduler/tests/spark
	"$(CLIENTS)/python/bin/mypy" --strict --cache-dir "$(CARGO_TARGET_DIR)/mypy" services/workflows/examples bench/duckdb bench/mount scripts/build/*.py ipc/examples
	"$(CLIENTS)/python/bin/mypy" --strict --cache-dir "$(CARGO_TARGET_DIR)/mypy-spark" scheduler/examples scheduler/tests/spark
	cd services/python && "$(CLIENTS)/python/bin/mypy" --strict --cache-dir "$(CARGO_TARGET_DIR)/mypy-package" src benchmark.py
	$(ESLINT) kernel-db/tests/clients/checks/transact.cjs kernel-db/tests/clients/applications kernel-db/tests/clients/eslint services/workflows services/dashboard
	"$(CLIENTS)/eslint/node_modules/.bin/tsc" --project services/dashboard
	rustfmt --edition 2024 --check kernel-db/fuzz/src/main.rs
	$(CARGO) fmt $(TRANSACT_MANIFEST) --check
	$(CARGO) fmt $(HISTORY_MANIFEST) --check
	$(STEP) 'Compiling the workspace with clippy'
	$(NO_WARNINGS) $(CI_TEST) --no-run
	$(NO_WARNINGS) $(CI_TEST) --no-run --benches
	$(CI_TEST) --test build --test docs --test imports --test licences --test procedures --test releases --test rules

fuzz: setup
	@CARGO="$(CARGO)" scripts/build/fuzz.sh "$(CARGO_TARGET_DIR)/fuzz" "$(FUZZ_SECONDS)" $(ONLY)

audit:
	@scripts/build/audit.sh

bench: rocksdb
	$(CARGO) bench --locked --workspace
	$(MAKE) bench-budgets

bench-budgets: build
	@scripts/build/setup.sh budgets
	$(CARGO) build --release --locked --bin paper-repro
	"$(CARGO_TARGET_DIR)/release/paper-repro" budgets $(ARGS)

# Micro-benchmarks of a revision and of the working tree: make bench-compare BASE=HEAD~1 [FILTER=name]
bench-compare: rocksdb
	@[ -n "$(BASE)" ] || { echo "usage: make bench-compare BASE=revision [FILTER=name]" >&2; exit 2; }
	@scripts/build/bench-compare.sh "$(BASE)" "$(FILTER)"

bench-mount: build
	@scripts/build/setup.sh bench-mount
	@scripts/build/mount-tools.sh peers "$(MOUNT_TOOLS)"
	@python3 -B bench/mount/run.py $(ARGS)

# Seeds SEED to SEED + RUNS - 1; MUTATION plants a fault, HISTORY_ONLY=1 looks at nothing but what clients see, TRANSCRIPT
# names a file for a failing seed's whole transcript.
SIM = $(TEST) --quiet --release $(SIMULATOR) -- --ignored --nocapture --exact
sim: rocksdb
	SEED=$(SEED) RUNS=$(RUNS) MUTATION=$(MUTATION) $(SIM) runs::make_sim

sim-mutations: rocksdb
	SEED=$(SEED) RUNS=$(RUNS) $(SIM) runs::make_sim_mutations

# The smallest run that finds each injected bug, or that of MUTATION, for kernel-db/sim/tests/simulator/kept.rs.
sim-small: rocksdb
	SEED=$(SEED) RUNS=$(RUNS) MUTATION=$(MUTATION) $(SIM) runs::make_sim_small

clean:
	$(CARGO) clean
