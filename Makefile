# Everything a contributor runs. `make help` lists it.
SHELL := /bin/bash
DOORS := --explicit-target-dependency-import-check error
# One set of flags for the product and its tests, so that both come out of one build. `swift test` would
# add -enable-testing once more, and compile everything again.
# Backtraces and profilers need line tables only; variables would make the build longer.
RELEASE := -c release $(DOORS) -Xswiftc -enable-testing -Xswiftc -gline-tables-only -Xcc -gline-tables-only
TESTS := $(RELEASE) --disable-testable-imports
COMD := .build/release/comd
RUFF_VERSION := 0.17.8
RUFF_VENV := .build/ruff-$(RUFF_VERSION)
RUFF := $(RUFF_VENV)/bin/ruff

.PHONY: help packages build dev test test-python demo docs check lint format sanitize fuzz simulate damage hostile chaos \
	operations slurm engines models client dashboard monitoring bench package clean

help: ## what can be made
	@grep -hE '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 13

packages: ## install the Debian packages that are missing
	@scripts/packages.sh

build: packages ## the release build: .build/release/comd
	swift build $(RELEASE) --product comd

dev: build ## and .build/release/comd-dev, which measures and checks comd itself
	swift build $(RELEASE) --product comd-dev

# Without a bound, all tests begin at once, and the time limit of one runs while others work.
# Simulations keep all threads for minutes, so they come after the tests that have time limits.
test: export SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH = $(shell echo $$(( 4 * $$(nproc) )))
test: export COMPILE_FUZZ_TARGETS = 1
test: packages $(if $(ONLY),,test-python) ## all quick tests, on a release build (ONLY=CoordinatorCoreTests for some)
	swift test $(TESTS) $(if $(ONLY),--filter '$(ONLY)',--skip '^SimulationTests')
	$(if $(ONLY),,swift test $(TESTS) --skip-build --filter '^SimulationTests')

test-python: ## run the unit tests of the Python scripts
	@command -v python3 >/dev/null || scripts/packages.sh python3
	python3 -m unittest discover -s scripts
	python3 -m unittest discover -s Benchmarks/experiments

demo: build ## a whole run of competitive distillation on the embedded world
	@scripts/demo.sh $(COMD)

docs: build ## the tables in docs/ that comd prints
	@scripts/tables.py --comd $(COMD) docs/training.md

# Debian ships Python's venv support as a separate package.
$(RUFF):
	python3 -m venv --clear $(RUFF_VENV) >/dev/null 2>&1 || \
		{ scripts/packages.sh python3-venv && /usr/bin/python3 -m venv --clear $(RUFF_VENV); }
	$(RUFF_VENV)/bin/python -m pip install --quiet ruff==$(RUFF_VERSION)

lint: $(RUFF) ## check the formatting of Swift and Python, and lint both
	swift format lint --strict --recursive --configuration .swift-format Sources Development Tests Package.swift
	$(RUFF) format --check
	$(RUFF) check

format: $(RUFF) ## format the Swift and Python sources
	swift format format --in-place --recursive --configuration .swift-format Sources Development Tests Package.swift
	$(RUFF) check --select I --fix
	$(RUFF) format

sanitize: packages ## address and thread sanitizers on the modules with pointers and threads
	@scripts/sanitize.sh

fuzz: packages ## SECONDS (60) of fuzzing for each fuzz target
	@Fuzz/run.sh $${SECONDS_EACH:-60}

simulate: dev ## SEEDS (1..2000) of the cluster in simulation
	$(COMD)-dev simulate --seeds $${SEEDS:-1..2000}

damage: build ## SEEDS (1..100) of small runs whose inputs are damaged at random
	@scripts/damage.py --comd $(COMD) --seeds $${SEEDS:-1..100}

hostile: build ## small runs that a worker with a key, and strangers without one, attack over the network
	swift build $(RELEASE) --product hostile-peer
	@scripts/hostile.py --comd $(COMD) --peer .build/release/hostile-peer

chaos: build ## a real run under faults for MINUTES (10), as root, in network namespaces
	@scripts/chaos.py --comd $(COMD) --minutes $${MINUTES:-10}

operations: build ## small runs in the situations that operators meet, as root, in network namespaces
	@scripts/operations.py --comd $(COMD)

slurm: build ## the files of deploy/slurm with a real Slurm, as root, in namespaces
	@scripts/slurm.py --comd $(COMD)

engines: build ## small runs with transformers, TRL and llama.cpp, as far as $COMD_PYTHON has them
	@$${COMD_PYTHON:-python3} scripts/engines.py --comd $(COMD)

models: dev ## whole models beside transformers and llama.cpp in $COMD_PYTHON (MODELS="FOLDER...")
	@$${COMD_PYTHON:-python3} scripts/models.py --comd $(COMD) $(MODELS)

client: build ## `comd serve` asked by OpenAI's own client, if $COMD_PYTHON has it
	@$${COMD_PYTHON:-python3} scripts/openai_client.py --comd $(COMD)

dashboard: build ## the page of a run in a real browser, beside a run that loses a worker
	@scripts/dashboard.py --comd $(COMD)

monitoring: ## the example's alerts and dashboard with a real Prometheus (METRICS=FILE_OR_URL)
	@scripts/monitoring.py $(if $(METRICS),--metrics $(METRICS))

bench: dev ## comd beside its peers, into Benchmarks/RESULTS.md (ROWS="prefill decode", QUICK=1)
	@Benchmarks/peers/setup.sh
	@python3 Benchmarks/run.py --comd $(COMD) $(if $(QUICK),--quick) $(ROWS)

check: lint build test sanitize fuzz simulate damage hostile ## everything that must hold before a release

package: build ## a Debian package for machines without Swift: .build/comd_*.deb
	@scripts/package-deb.sh $(COMD) .build

clean:
	swift package clean
