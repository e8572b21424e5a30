# Everything a newcomer types. `make run` and `make test` install what is missing.

CARGO ?= cargo

.PHONY: help run check test test-all t lint bench build package dist docs install-run install-check install-test install-bench install-package sim soak fuzz

help:
	@echo "make run     build Regrow, deploy examples/shop with PostgreSQL on one local node (Ctrl-C stops it)"
	@echo "make package build a .deb, an .rpm and a .tar.gz in target/package; PROFILE=dev: of the debug build, quickly"
	@echo "make dist    build a release for x86-64, ARM64 and macOS in target/dist; RELEASE_URL: where it will be published"
	@echo "make check   linters, unit tests and the simulator; needs no root and installs no system package"
	@echo "make test    linters, and all tests but the long scenarios, with the real components; ONLY=store:: for some"
	@echo "make test-all  the same with the long scenarios and the upgrade from the last release; takes ONLY too"
	@echo "make t       builds and runs the tests with NAME in their name: make t T=NAME [CRATE=control] [FLAGS=--no-capture]"
	@echo "make install-test  installs the programs that the tests need, as make test-all does first"
	@echo "make bench   measure against peers; the table goes to bench/RESULTS.md"
	@echo "make lint    formatting, clippy, shellcheck, ruff, mypy, links of the docs, workflows, licences"
	@echo "make docs    build the manual and the toolbox as a site with a search, in target/docs/site"
	@echo "make soak    the heavy tests at full size, hours of them; ONLY='crash::' for some"
	@echo "make sim     the simulator at length: SEEDS=100000 make sim"
	@echo "make fuzz    up to ten minutes for each decoder and parser; fuzz/run.sh RUNS TARGET for some"

# Without optimisation: it compiles in a third of the time, and the example needs no speed.
run: install-run
	$(CARGO) build --locked -p regrow
	scripts/run.sh target/debug/regrow

build:
	$(CARGO) build --release --locked -p regrow

# Profile of the packed program: `release`, which `make bench` measures; `dist`, which is smaller and takes long to build; or `dev`.
PROFILE ?= release

package: install-package
	$(CARGO) build --locked -p regrow --profile $(PROFILE)
	@rm -f target/package/regrow[-_]*
	packaging/build.sh target/$(if $(filter dev,$(PROFILE)),debug,$(PROFILE))/regrow

dist:
	@scripts/install.sh dist
	PROFILE=$(PROFILE) packaging/dist.sh

docs:
	@scripts/docs.sh

lint:
	@scripts/lint.sh

# Debian keeps HAProxy and other servers in a folder that only root has on the PATH.
ifneq ($(shell id -u),0)
test test-all t soak: export PATH := $(PATH):/usr/sbin
endif

# A `$` in the filter stays as it is, and the programs of the tests do not get the variable.
FILTER = $(value ONLY)
unexport ONLY

check:
	@scripts/test.sh check

test:
	@scripts/test.sh test $(FILTER)

test-all:
	@scripts/test.sh test-all $(FILTER)

t: install-check
	@scripts/one_test.py "$$T" $(FLAGS)

# Ten thousand simulated machines: huge pages and small blocks kept at hand save a quarter of the time.
BIG := GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.tcache_max=4096:glibc.malloc.tcache_count=60000

# Tests that are heavy have two sizes: a bounded one in `make test`, and this one.
# The simulators need an optimised build for it.
SIMULATORS := package(regrow-gossip) | package(regrow-sim)

soak:
	@scripts/test.sh soak $(or $(FILTER),-E 'not ($(SIMULATORS))')
	$(if $(FILTER),,REGROW_FULL=1 $(BIG) $(CARGO) nextest run --release --locked --profile soak -j1 -p regrow-gossip -p regrow-sim)

sim:
	SEEDS=$${SEEDS:-100000} $(CARGO) nextest run --release --locked -p regrow-sim

fuzz:
	fuzz/run.sh $(or $(RUNS),10000000) $(TARGETS)

bench: install-bench
	bench/run.sh

install-run:
	@scripts/install.sh run

install-check:
	@scripts/install.sh check

install-test:
	@scripts/install.sh test-all

install-bench:
	@scripts/install.sh bench

install-package:
	@scripts/install.sh package
