# `make help` lists what there is.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
CARGO ?= cargo
CACHE ?= target/real
# Tests and demos use the quick profile. Packages and measurements always use the shipping one.
export PROFILE ?= dev
# Where `make setup` puts clippy and rustfmt if rustup can't add them.
export PATH := $(CURDIR)/target/tools/bin:$(PATH):$(or $(CARGO_HOME),$(HOME)/.cargo)/bin

.PHONY: help try demo check changed test test-all deep bench lint package setup
.PHONY: build-tests warm-go clippy style lint-scripts lint-dependencies clean-cache
.DEFAULT_GOAL := help

include demo/demos.mk benches/benches.mk scripts/deep.mk

# NAME selects a target from one of those files. Some systems set NAME in the environment, which is ignored.
requested := $(if $(filter command line,$(origin NAME)),$(NAME))
names = $(patsubst %-demo,%,$(patsubst bench-%,%,$(patsubst test-%,%,$1)))
unknown = $(filter-out list $(call names,$1),$(requested))
matching = $(foreach target,$1,$(if $(filter $(call names,$(target)),$(requested)),$(target)))
selected = $(if $(requested),$(if $(call unknown,$1),,$(call matching,$1)),$(firstword $1))
list_or_refuse = $(if $(call unknown,$1),$(error `$@` has no NAME `$(call unknown,$1)`. Choose one of: $(call names,$1). NAME=list describes them)) \
  $(if $(filter list,$(requested)),$(call describe,$2) | sed -E 's/^(bench|test)-//; s/-demo\t/\t/' | expand -t 16,:)
describe = sed -n 's/^\([a-z-]*\):.*\#\# /\1\t/p' $1

try: ## patches a real ZooKeeper group under load; needs no root
	@PROFILE=$(if $(filter file,$(origin PROFILE)),try,$(PROFILE)) demo/try

demo: $(call selected,$(DEMOS)) ## patches a stock redis under load; NAME=etcd runs another demo, and NAME=list shows them
	@$(call list_or_refuse,$(DEMOS),demo/demos.mk)

check: style ## format, lints, tidiness, and the fastest tests; installs nothing
	@scripts/test-basic '^([^:]*|.*::(bin/.*|agent|cli|operation))\t'

changed: ## the tests that your unpushed changes affect; needs what `make test-all` installs
	@scripts/test-changed

test: ## the tests that need only Rust and a C compiler; needs no root, and installs nothing
	@scripts/test-basic

test-all: setup ## installs compilers and servers, and runs a demo and the tests that `make test` skips (needs root)
	@scripts/test-all $(BESIDE_DEMOS)

deep: $(call selected,$(DEEP_CHECKS)) ## the slow tests that CI leaves out; NAME=kernels runs another long check, and NAME=list shows them
	@$(call list_or_refuse,$(DEEP_CHECKS),scripts/deep.mk)

bench: $(call selected,$(BENCHES)) ## the figures that the manual quotes; NAME=fleet runs another measurement, and NAME=list shows them
	@$(call list_or_refuse,$(BENCHES),benches/benches.mk)

lint: style lint-scripts lint-dependencies ## format, lints, tidiness, scripts, dependencies

package: ## a Debian package, an RPM, a tarball, the command reference and their checksums, in target/package
	@scripts/setup --only /usr/share/build-essential/list:build-essential dh:debhelper git:git rpmbuild:rpm
	@PROFILE=release scripts/package

setup: ## installs what builds and tests need, or says what to install
	@scripts/setup

help: ## this list
	@$(call describe,Makefile) | expand -t 10

build-tests:
	$(CARGO) test --profile $(PROFILE) --workspace --no-run --quiet

warm-go:
	@scripts/warm-go

clippy:
	$(CARGO) clippy --workspace --all-targets --quiet -- -D warnings

style: clippy
	$(CARGO) fmt --all --check
	cd demo/chain && $(CARGO) fmt --check
	rustfmt --edition 2024 --check benches/updates/services/*.rs fixtures/advised/*.rs crates/system/suture-jvm/agent/lib.rs
	$(CARGO) xtask tidy

lint-scripts:
	@scripts/lint-scripts

lint-dependencies:
	@scripts/deny
	$(CARGO) xtask withdrawn

# Forgets fetched sources and what was built of them.
clean-cache:
	rm -rf $(CACHE)
