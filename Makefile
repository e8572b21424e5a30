# Everything a newcomer types. `make run` and `make test` install what is missing.

CARGO ?= cargo
EXAMPLE ?= examples/web/regrow.yaml

.PHONY: help run test lint bench build package install-run install-test install-bench install-package sim soak fuzz

help:
	@echo "make run     build Regrow, run examples/web: three web servers behind HAProxy (Ctrl-C stops it)"
	@echo "make package build a .deb, an .rpm and a .tar.gz in target/package; PROFILE=dev: of the debug build, quickly"
	@echo "make test    lint and all tests, with the real components"
	@echo "make bench   measure against peers; the table goes to bench/RESULTS.md"
	@echo "make lint    formatting, clippy, shellcheck, ruff, mypy, links of the docs"
	@echo "make soak    the heavy tests at full size, hours of them; ONLY='-p regrow-store' for some"
	@echo "make sim     the simulator at length: SEEDS=100000 make sim"
	@echo "make fuzz    ten million executions of each decoder; fuzz/run.sh RUNS TARGET for some"

# Without optimisation: it compiles in a third of the time, and the example needs no speed.
run: install-run
	$(CARGO) build --locked -p regrow
	@mkdir -p examples/web/run
	./target/debug/regrow up $(EXAMPLE)

build:
	$(CARGO) build --release --locked -p regrow

# Profile of the packed program: `dist`, which takes long to build and is the smallest, `release` or `dev`.
PROFILE ?= dist

package: install-package
	$(CARGO) build --locked -p regrow --profile $(PROFILE)
	@rm -f target/package/regrow[-_]*
	packaging/build.sh target/$(if $(filter dev,$(PROFILE)),debug,$(PROFILE))/regrow

lint:
	$(CARGO) fmt --all --check
	$(CARGO) clippy --workspace --all-targets --locked -- -D warnings
	scripts/check-links.sh
	scripts/lint.sh

# Tests often wait, so one more runs than there are cores.
test: install-test lint
	$(CARGO) nextest run --workspace --locked --test-threads $$(($$(nproc) + 1)) $(if $(CI),--profile ci)

# Ten thousand simulated machines: huge pages and small blocks kept at hand save a quarter of the time.
BIG := GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.tcache_max=4096:glibc.malloc.tcache_count=60000

# Tests that are heavy have two sizes: a bounded one in `make test`, and this one.
soak:
	@REGROW_FULL=1 scripts/install.sh test
	$(CARGO) build --locked -p regrow
	REGROW_FULL=1 $(CARGO) nextest run --locked --profile soak $(or $(ONLY),--workspace --exclude regrow-gossip)
	$(if $(ONLY),,REGROW_FULL=1 $(BIG) $(CARGO) nextest run --release --locked --profile soak -j1 -p regrow-gossip)

sim:
	SEEDS=$${SEEDS:-100000} $(CARGO) nextest run --release --locked -p regrow-sim

fuzz:
	fuzz/run.sh $(or $(RUNS),10000000) $(TARGETS)

bench: install-bench build
	bench/run.sh

install-run:
	@scripts/install.sh run

install-test:
	@scripts/install.sh test

install-bench:
	@scripts/install.sh bench

install-package:
	@scripts/install.sh package
