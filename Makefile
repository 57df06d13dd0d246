# Development tasks. `make help` lists them.
SHELL := /bin/bash
IMPORT_CHECK := --explicit-target-dependency-import-check error
# Only the modules that Package.swift marks as hot are optimized. Each is compiled in one job.
ONONE := -Xswiftc -Onone -Xswiftc -no-emit-module-separately-wmo
# Backtraces and profilers need only line tables; full debug info would slow down the build.
SHIPPED := -c release $(IMPORT_CHECK) $(ONONE) -Xswiftc -gline-tables-only -Xcc -gline-tables-only
# The binary and its tests use the same flags, so that they share one build. By default, `swift
# test` would add -enable-testing again and recompile everything.
RELEASE := $(SHIPPED) -Xswiftc -enable-testing
TESTS := $(RELEASE) --disable-testable-imports
COMD := .build/release/comd
# What the packages contain. -enable-testing would keep its internal symbols alive.
SHIPPED_COMD := .build/shipped/release/comd
# Prints the time of the command that follows it.
stage = TIMEFORMAT='== $(1): %0R s, with %0U s of user and %0S s of system time'; time
# .build/venv-NAME has the Python packages of scripts/requirements/NAME.txt.
VENV := .build/venv
RUFF := $(VENV)-lint/bin/ruff
# Without the packages of that environment, the tests that need them are skipped. With them, the
# tests share all cores, because most keep only one busy.
PYTEST := $(VENV)-test/bin/python -m pytest -p no:cacheprovider --capture=no -rfEs --durations=10
TEST_PYTHON = $$(test -e $(VENV)-test/bin/pytest && echo $(PYTEST) -n $$(nproc) --dist worksteal || echo python3 -m unittest discover -v -s)
# A package of its own. With the same flags and build folder, it reuses the compiled library.
# It must not reuse the build plan that `make build` has left there, which lacks the example.
BUILD_EXAMPLE := swift build $(RELEASE) --package-path Examples/predict --scratch-path .build --disable-build-manifest-caching
TEST_PACKAGE = COMD_EXAMPLE="$(abspath $(dir $(COMD)))/predict" PATH="$(abspath $(dir $(COMD))):$$PATH" PYTHONPATH="$(CURDIR)/python:$(CURDIR)/scripts:$(CURDIR)/Benchmarks/experiments" \
	scripts/in-memory.sh $(TEST_PYTHON) python/tests

# What the runs of tests record about themselves stays out of the home folder.
export XDG_STATE_HOME := $(CURDIR)/.build/state

# THOROUGH=1 gives simulations and repeated trials all of their seeds.
export COMD_THOROUGH = $(THOROUGH)

.PHONY: help packages shipped build dev test compile-tests test-python demo docs check lint format sanitize fuzz simulate damage recovery hostile chaos \
	operations slurm engines models client dashboard monitoring bench package wheel clean test-tools test-package test-install test-fresh-clone \
	site references llama-cpp ollama transformers kubernetes tensorboard arm64 pure-wheel

help: ## list the targets
	@grep -hE '^[a-z0-9-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 18

packages: ## install missing Debian packages
	@$(call stage,Debian packages) scripts/packages.sh

build: packages ## build the release binary, .build/release/comd
	@$(call stage,Swift packages) swift package resolve
	@$(call stage,compiling comd) swift build $(RELEASE) --product comd

shipped: packages
	@$(call stage,compiling comd) swift build $(SHIPPED) --scratch-path .build/shipped --product comd

dev: build ## also build .build/release/comd-dev, for benchmarks, parity checks and simulation
	swift build $(RELEASE) --product comd-dev

# Limit parallelism: otherwise all tests start at once, and time out while waiting for a CPU.
# Simulations use all threads for minutes, so they run after the tests that have timeouts.
test sanitize: export SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH = $(shell echo $$(( 4 * $$(nproc) )))
test compile-tests: export COMPILE_FUZZ_TARGETS = 1
# Otherwise each of the tests' many comd processes is loaded twice, in order to set this.
test: export SWIFT_BACKTRACE = registers=none
# Each child of the PyTorch engine imports transformers, which takes three times as long without bytecode.
test test-package: export PYTHONDONTWRITEBYTECODE =
test: $(if $(ONLY),,test-python) compile-tests ## run the Python and Swift tests (ONLY=CoordinatorCoreTests: matching Swift tests only)
	@command -v curl >/dev/null || scripts/packages.sh curl
	@$(call stage,Swift tests) scripts/in-memory.sh swift test $(TESTS) --skip-build $(if $(ONLY),--filter '$(ONLY)',--skip '^SimulationTests')
ifndef ONLY
	@$(call stage,simulations) swift test $(TESTS) --skip-build --filter '^SimulationTests'
	@$(call stage,recovery) scripts/in-memory.sh scripts/recovery.py --comd $(COMD) --seeds 1..$(if $(THOROUGH),2,1)
	@$(call stage,compiling the example) $(BUILD_EXAMPLE)
	@$(call stage,Python module and documents) $(TEST_PACKAGE)
endif

compile-tests: packages
	@$(call stage,compiling the tests) swift build $(RELEASE) --build-tests

test-tools: $(VENV)-test/ready ## install PyTorch, datasets, ONNX Runtime, TensorBoard and ffmpeg for `make test`
	@scripts/packages.sh ffmpeg

test-package: build ## test the Python module, the Swift example, README's commands and the tutorial
	$(BUILD_EXAMPLE)
	$(TEST_PACKAGE)

test-python: ## run the unit tests of the Python scripts
	@command -v python3 >/dev/null || scripts/packages.sh python3
	@$(call stage,tests of scripts) python3 -m unittest discover -s scripts
	@$(call stage,tests of Benchmarks/experiments) python3 -m unittest discover -s Benchmarks/experiments
	@$(call stage,tests of Benchmarks/loop) python3 -m unittest discover -s Benchmarks/loop
	@$(call stage,tests of Benchmarks/following) python3 -m unittest discover -s Benchmarks/following

demo: build ## run competitive distillation on the built-in Shapes dataset
	@scripts/demo.sh $(COMD)

docs: references $(VENV)-docs/ready ## regenerate references and screenshots, and build the site
	@scripts/packages.sh chromium fonts-dejavu-core
	$(VENV)-docs/bin/python scripts/screenshots.py --comd $(COMD)
	$(MAKE) site

references: build ## regenerate the references, and the keywords of the Python module
	scripts/references.py --comd $(COMD)

site: $(VENV)-docs/ready ## build the site from docs/ as it is: .build/site
	$(VENV)-docs/bin/mkdocs build --strict

# Debian ships Python's venv support as a separate package.
$(VENV)-%/ready: scripts/requirements/%.txt
	python3 -m venv --clear $(@D) >/dev/null 2>&1 || \
		{ scripts/packages.sh python3-venv && /usr/bin/python3 -m venv --clear $(@D); }
	$(@D)/bin/python -m pip install --quiet --no-compile -r $<
	@touch $@

lint: $(VENV)-lint/ready $(VENV)-test/ready ## check the formatting of Swift and Python, lint both, and check new source files
	swift format lint --strict --recursive --configuration .swift-format Sources Development Tests Package.swift Examples/predict Examples/extending
	$(RUFF) format --check
	$(RUFF) check
	$(VENV)-lint/bin/mypy --strict --ignore-missing-imports --cache-dir .build/mypy python/comd
	$(VENV)-lint/bin/python scripts/lint_new.py --python $(VENV)-test/bin/python
	@if command -v actionlint >/dev/null; then actionlint; \
		else echo "actionlint is not installed, so the workflows are not checked"; fi

format: $(VENV)-lint/ready ## format the Swift and Python sources
	swift format format --in-place --recursive --configuration .swift-format Sources Development Tests Package.swift Examples/predict Examples/extending
	$(RUFF) check --select I --fix
	$(RUFF) format

sanitize: packages ## test the modules that use pointers or threads under ASan and TSan
	@scripts/sanitize.sh

fuzz: packages ## run each fuzz target (SECONDS_EACH=60)
	@Fuzz/run.sh $${SECONDS_EACH:-60}

simulate: dev ## run the deterministic cluster simulation (SEEDS=1..2000)
	$(COMD)-dev simulate --seeds $${SEEDS:-1..2000}

damage: build ## test small runs with randomly corrupted inputs (SEEDS=1..100)
	@scripts/damage.py --comd $(COMD) --seeds $${SEEDS:-1..100}

recovery: build ## test that runs survive a failing server, kills and changed limits (SEEDS=1..15)
	@scripts/recovery.py --comd $(COMD) --seeds $${SEEDS:-1..15}

hostile: build ## attack small runs with a malicious worker and unauthenticated clients
	swift build $(RELEASE) --product hostile-peer
	@scripts/hostile.py --comd $(COMD) --peer .build/release/hostile-peer

chaos: build ## inject faults into real runs, in network namespaces (needs root; MINUTES=10)
	@scripts/packages.sh iproute2
	@scripts/chaos.py --comd $(COMD) --minutes $${MINUTES:-10}

operations: build ## test operational scenarios, in network namespaces (needs root)
	@scripts/packages.sh iproute2 nftables
	@scripts/operations.py --comd $(COMD)

slurm: build ## test deploy/slurm with a real Slurm, in namespaces (needs root)
	@scripts/slurm.py --comd $(COMD)

engines: build ## test runs with TRL, llama.cpp and vLLM, if $COMD_PYTHON has them
	@$${COMD_PYTHON:-python3} scripts/engines.py --comd $(COMD)

models: dev ## compare models with transformers and llama.cpp from $COMD_PYTHON (MODELS="FOLDER...")
	@$${COMD_PYTHON:-python3} scripts/models.py --comd $(COMD) $(MODELS)

llama-cpp: build ## test llama.cpp's server as a teacher, or with STUDENT=FOLDER, on IMAGES=FOLDER
ollama: build ## the same for Ollama
transformers: build ## the same for `transformers serve`
llama-cpp ollama transformers:
	@scripts/servers.py $@ --comd $(COMD) $(if $(IMAGES),--images '$(IMAGES)') $(if $(STUDENT),--student '$(STUDENT)')

kubernetes: ## submit deploy/kubernetes to a real API server, at the restricted Pod Security level
	@scripts/kubernetes.py

tensorboard: build $(VENV)-test/ready ## read a run's event files with TensorBoard
	$(TEST_PACKAGE)/test_tensorboard.py

arm64: build test-tools ## cross-compile comd, and compare it under QEMU with this machine's (needs root)
	@scripts/arm64.sh $(COMD)

client: build ## test `comd serve` with the `openai` client from $COMD_PYTHON
	@$${COMD_PYTHON:-python3} scripts/openai_client.py --comd $(COMD)

dashboard: build $(VENV)-browser/ready ## test the dashboard, `comd review` and `--teacher human` in a browser
	@scripts/packages.sh chromium fonts-dejavu-core
	$(VENV)-browser/bin/python scripts/dashboard.py
	$(VENV)-browser/bin/python scripts/dashboard.py --comd $(COMD)
	$(VENV)-browser/bin/python scripts/review.py --comd $(COMD)
	$(VENV)-browser/bin/python scripts/human_teacher.py --comd $(COMD)

monitoring: ## test the example alerts and Grafana dashboard with Prometheus (METRICS=FILE_OR_URL)
	@scripts/monitoring.py $(if $(METRICS),--metrics $(METRICS))

bench: dev ## benchmark comd against its peers (ROWS="prefill decode", QUICK=1)
	@Benchmarks/peers/setup.sh
	@python3 Benchmarks/run.py --comd $(COMD) $(if $(QUICK),--quick) $(ROWS)

check: THOROUGH = 1
check: lint site test-tools test sanitize fuzz simulate damage recovery hostile ## run all pre-release checks

package: shipped ## build a Debian package for machines without Swift: dist/comd_*.deb
	@scripts/packages.sh chrpath dpkg-dev python3
	@scripts/package-deb.sh $(SHIPPED_COMD) dist

wheel: shipped $(VENV)-wheel/ready ## build a wheel with the program and the Python module: dist/comd-*.whl
	@scripts/packages.sh bzip2 cmake dpkg-dev g++ libbrotli-dev libnghttp2-dev libsodium-dev pkgconf
	@PATH="$(abspath $(VENV)-wheel/bin):$$PATH" scripts/package-wheel.sh $(SHIPPED_COMD) dist

pure-wheel: $(VENV)-wheel/ready ## build the Python module alone, for any platform: dist/pure/comd-*.whl
	@PATH="$(abspath $(VENV)-wheel/bin):$$PATH" scripts/package-pure-wheel.sh dist/pure

test-install: wheel package ## run the tutorial from both packages in a minimal Debian (needs root)
	@scripts/packages.sh debootstrap
	@scripts/test-install.sh dist

test-fresh-clone: ## time `make demo` and `make test` in a new clone, in a minimal Debian (needs root)
	@scripts/packages.sh debootstrap
	rm -rf --one-file-system .build/fresh-debian
	@scripts/test-fresh-clone.sh .build/fresh-debian

clean:
	swift package clean
