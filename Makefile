# `make help` lists what there is.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
CARGO ?= cargo
CACHE ?= target/real
# Tests and demos use the quick profile. Packages and measurements always use the shipping one.
export PROFILE ?= dev
# Where `make setup` puts clippy and rustfmt if rustup can't add them.
export PATH := $(CURDIR)/target/tools/bin:$(PATH):$(or $(CARGO_HOME),$(HOME)/.cargo)/bin

.PHONY: help setup check test test-all test-deep build-tests test-pause real real-clients demo etcd-demo cometbft-demo zookeeper-demo bench-groups agent-demo fleet-demo test-dashboard bench bench-fleet soak properties differential rollouts model fleet-kills package short-way try-install try-service try-deploy packages updates go-fixes jvm-fixes releases recipes kernels clippy style lint lint-scripts lint-dependencies docs fuzz fuzz-stable sim mutants clean-cache

help: ## what there is
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed 's/:.*## /\t/' | expand -t 16

setup: ## installs what builds and tests need, or says what to install
	@scripts/setup

check: style ## format, lints, tidiness, and the fastest tests; installs nothing
	@scripts/test-basic '^([^:]*|.*::(bin/.*|agent|cli|operation))\t'

test: ## the tests that need only Rust and a C compiler; needs no root, and installs nothing
	@scripts/test-basic

test-all: setup ## installs compilers and servers, and runs a demo and the tests that `make test` skips (needs root)
	@scripts/test-all $(BESIDE_DEMOS)

test-deep: setup ## the slow tests that CI leaves out, the drills on etcd, redis, corosync and the demo chain, and the documentation of the crates
	@DEEP=1 scripts/test
	@SUTURE_TEST_EVERY_CALL=1 scripts/test --test livepatch
	$(CARGO) test --profile $(PROFILE) --workspace --doc --quiet
	@$(MAKE) --no-print-directory docs lint-chain test-chain
	@$(MAKE) --no-print-directory differential SEEDS=0..96
	@demo/run --short
	@demo/run --agent
	@scripts/test-dashboard demo
	@demo/run --etcd-module good-patch
	@demo/run --redis-cluster good-patch
	@demo/run --corosync good-patch near-timeout
	@PATCHES='frame-length bad-lag bad-fork reserved-keys' demo/run --drill good-patch slow-patch forking-patch partition rule-activation

build-tests:
	$(CARGO) test --profile $(PROFILE) --workspace --no-run --quiet

test-pause: setup ## the tests that stop processes, with the program as it is shipped
	@PROFILE=release scripts/test --test livepatch --test cli

real: real-clients ## runs real-clients, and patches a stock package, nginx, haproxy, unbound, memcached, redis, libexpat and Spring Boot (half an hour more)
	$(CARGO) test --release --package suture --test real_programs -- --ignored

real-clients: setup ## rolls a fix over three nodes of Kafka, of geth, of litecoind and of rnacos under load, and takes it back (an hour, the first time)
	@demo/run --kafka good-patch bad-patch
	@demo/run --geth good-patch
	@demo/run --litecoind good-patch
	@demo/run --rnacos good-patch

demo: setup ## puts security updates into a stock redis under load, and takes them out (a quarter of an hour)
	@PROFILE=release demo/run

# The demo chain is a workspace of its own. All its targets share one build of its dependencies.
.PHONY: chain drill drill-daemons test-chain lint-chain bench-chain
CHAIN = cd demo/chain && CARGO_TARGET_DIR=$(CURDIR)/target/chain

chain: ## builds the demo chain, and a delta for each patch in demo/fixes (four minutes, the first time)
	@demo/build-chain

test-chain: chain ## runs validators, and patches them live (a minute)
	$(CHAIN) $(CARGO) test --quiet --locked --workspace --lib --bins --tests

# As a wrapper of `build`, clippy uses the compiled dependencies. `cargo clippy` would check them all again.
lint-chain: ## lints of the demo chain
	@mkdir -p target/chain
	$(CHAIN) RUSTC_WORKSPACE_WRAPPER=clippy-driver CLIPPY_ARGS=-Dwarnings flock $(CURDIR)/target/chain/lock $(CARGO) build --quiet --locked --workspace --all-targets

drill: setup ## all drills on seven validators under load, and a plot in demo/out/drill (ten minutes); ONLY="good-patch partition"
	@demo/run --drill $(ONLY)

drill-daemons: setup ## drills on a corosync ring and a redis cluster, with real security fixes (four minutes; corosync needs root)
	@demo/run --redis-cluster
	@demo/run --corosync

bench-chain: setup ## seven validators under load, patched live and by rolling restart; plot in demo/out (five minutes; the first time six more)
	@programs=$$(PROFILE=release demo/build-chain --optimised frame-length); \
	  $(CHAIN) TMPDIR=/dev/shm CHAIN_PROGRAMS=$$programs $(CARGO) run --quiet --locked --release --bin bench-chain -- $(CURDIR)/demo/out

package: setup ## a Debian package and a tarball, in target/package
	@PROFILE=release scripts/package

try-install: setup ## makes the package and installs it in a system of its own, and the program with cargo (two minutes)
	@scripts/package
	@scripts/try-package
	@scripts/try-install

try-service: package ## boots a Debian in a container, with agent and server as services there, and updates nginx (two minutes; needs systemd-container)
	@scripts/try-service

try-deploy: package ## runs the tarball on Debian 11 and 13, builds and runs the container image, validates the DaemonSet
	@scripts/try-deploy

etcd-demo: setup ## rolls a security fix over three stock etcd members under load, and takes a bad patch back (needs root; twenty minutes, the first time)
	@demo/run --etcd good-patch bad-patch

cometbft-demo: setup ## rolls a security fix over four CometBFT validators, and changes a rule at one height (ten minutes, the first time)
	@demo/run --cometbft good-patch rule-activation

short-way: ## types fix, init, join, propose and approve on throwaway machines, with daemons in C, Go, Java and Rust (needs root; an hour, the first time)
	@scripts/setup systemd-nspawn:systemd-container slirp4netns:slirp4netns
	@for scenario in verdicts c web go java advisories; do scripts/try-short-way $$scenario || exit; done

zookeeper-demo: ## rolls a security fix over three stock ZooKeeper members under load, and takes a bad patch back (a minute after the build)
	@scripts/setup --only gcc:gcc /usr/include/stdio.h:libc6-dev patch:patch bwrap:bubblewrap javac:default-jdk-headless mvn:maven
	@demo/run --zookeeper good-patch bad-patch

bench-groups: setup ## etcd, CometBFT and ZooKeeper under load, patched live and by rolling restart; table, and plot in demo/out (five minutes after the builds)
	@demo/run --etcd-module beside-restart
	@demo/run --cometbft beside-restart
	@demo/run --zookeeper beside-restart

agent-demo: setup ## the agent on a redis that is restarted and given a bad fix (five minutes, the first time)
	@demo/run --agent

fleet-demo: setup ## rolls two fixes out over six redis servers under load, takes a bad patch back, and shows it on a page (three minutes after the builds)
	@demo/run --fleet

test-dashboard: setup ## drives the fleet demo through its page in Chromium; screenshots go to demo/out/fleet
	@scripts/test-dashboard

bench: setup ## the figures that the documents quote (about forty minutes; the first time twenty more, for builds)
	$(CARGO) build --quiet --release --package suture --package suture-bench
	@programs=$${CARGO_TARGET_DIR:-target}/release; bench="$$programs/suture-bench --suture $$programs/suture"; \
	  demo/build-redis $(CACHE) >/dev/null; \
	  $$bench diff $(CACHE)/redis-server.old $(CACHE)/redis-server.new; \
	  benches/build-large $(CACHE) >/dev/null; \
	  $$bench diff $(CACHE)/large/suture.old $(CACHE)/large/suture.new; \
	  $$bench bundle; \
	  $$bench authorization; \
	  $$bench calls; \
	  $$bench go; \
	  $$bench jvm --directory $(CACHE)/jvm-fixes; \
	  $$bench statements; \
	  $$bench pauses; \
	  $$bench cycles --count 200; \
	  $$bench agent; \
	  $$bench fleet --directory $${CARGO_TARGET_DIR:-target}; \
	  $$bench audit --directory $${CARGO_TARGET_DIR:-target}
	$(CARGO) bench --quiet --package suture-policy --bench decision
	$(CARGO) bench --quiet --package suture-fleet --bench judge
	$(CARGO) bench --quiet --package suture-sim --bench figures
	@$(MAKE) --no-print-directory bench-chain bench-groups
	@PROFILE=release demo/run --drill slow-patch stalling-patch

bench-fleet: setup ## a server with up to 5,000 simulated agents (five minutes); PARTS="sizing bad-patches exposure rollback restart long-log"
	$(CARGO) build --quiet --release --package suture --package suture-bench
	@target=$${CARGO_TARGET_DIR:-target}; $$target/release/suture-bench --suture $$target/release/suture fleet --directory $$target $(PARTS)

properties: ## the property tests of policy, agent and cases with 2,000 cases each (some minutes)
	PROPTEST_CASES=2000 $(CARGO) test --release --package suture-policy --package suture-agent --package suture-case

differential: setup ## compares generated services in C, Go and Java, once patched, with their fixed builds (hours); SEEDS=0..1000
	DIFFERENTIAL_SEEDS=$(or $(SEEDS),0..1000) $(CARGO) test --profile $(PROFILE) --workspace --test livepatch differential -- --show-output

rollouts: ## twenty thousand simulated rollouts with faults, for each property (some minutes)
	SUTURE_TEST_SEEDS=20000 $(CARGO) test --release --package suture-rollout --test rollout faults

model: ## checks the activation protocol in larger models than the tests do (a minute)
	$(CARGO) test --release --package suture-activation --test model -- --ignored --nocapture

sim: ## a million simulated rollouts with faults and invariants (half an hour); SEEDS=… for another number
	$(CARGO) run --quiet --release --package suture -- sim --seeds $(or $(SEEDS),1000000)

mutants: ## deletes one guard of the rollout at a time, and writes down the seed that notices (some minutes)
	$(CARGO) bench --quiet --package suture-sim --features mutants --bench mutants

fleet-kills: setup ## two hundred rollouts whose server, agents, targets and database are killed at random (some minutes)
	SUTURE_TEST_SEEDS=200 $(CARGO) test --release --package suture --test fleet kills -- --nocapture --test-threads 2

soak: ## ten thousand times apply and revert on threads that sleep and on threads that run (about an hour)
	$(CARGO) build --quiet --release --package suture --package suture-bench
	@programs=$${CARGO_TARGET_DIR:-target}/release; $$programs/suture-bench --suture $$programs/suture cycles

packages: ## tries twenty daemons of the distribution: can they be patched as shipped, does their last security fix go live (hours)
	$(CARGO) build --quiet --release --package suture --package suture-bench
	@programs=$${CARGO_TARGET_DIR:-target}/release; $$programs/suture-bench --suture $$programs/suture packages --directory $(CACHE)/packages

updates: ## tries security fixes of Rust crates in small daemons: do they go live by `cargo update` (ten minutes); ONLY="bytes h2"
	@programs=$$(scripts/build suture suture-bench); $$programs/suture-bench --suture $$programs/suture updates --directory $(CACHE)/updates $(ONLY)

go-fixes: ## tries security fixes of Go modules: do they go live by `suture build --module` (an hour); ONLY="net geth"
	@programs=$$(scripts/build suture suture-bench); $$programs/suture-bench --suture $$programs/suture go-fixes --directory $(CACHE)/go-fixes $(ONLY)

releases: ## counts what `suture fix` closes in released daemons (two hours; needs root); ONLY="etcd kafka"
	@programs=$$(scripts/build suture); benches/releases $$programs/suture $(CACHE)/releases $(ONLY)

jvm-fixes: setup ## tries security fixes of jars: do they go live by `suture build --to` (a quarter of an hour); ONLY="netty tomcat"
	@programs=$$(scripts/build suture suture-bench); $$programs/suture-bench --suture $$programs/suture jvm-fixes --directory $(CACHE)/jvm-fixes $(ONLY)

recipes: setup ## runs the probe of each shipped recipe on a vulnerable release (twenty minutes); ONLY="nats-server log4j-core"
	@scripts/check-recipes $$(scripts/build suture)/suture $(CACHE)/recipes $(ONLY)

kernels: ## patches services on the oldest and the newest kernel of the Debian archives, and under their restrictions (some minutes)
	$(CARGO) build --quiet --release --package suture
	@scripts/kernels

clippy:
	$(CARGO) clippy --workspace --all-targets --quiet -- -D warnings

style: clippy
	$(CARGO) fmt --all --check
	cd demo/chain && $(CARGO) fmt --check
	rustfmt --edition 2024 --check benches/updates/services/*.rs fixtures/advised/*.rs crates/system/suture-jvm/agent/lib.rs
	$(CARGO) xtask tidy

lint: style lint-scripts lint-dependencies ## format, lints, tidiness, scripts, dependencies

lint-scripts:
	@scripts/lint-scripts

lint-dependencies:
	@scripts/deny
	$(CARGO) xtask withdrawn

docs: ## documentation of all crates, warnings denied
	RUSTDOCFLAGS='-D warnings' $(CARGO) doc --workspace --no-deps --document-private-items --quiet

fuzz: ## ten minutes for each fuzz target (needs cargo-fuzz and a nightly toolchain)
	cd fuzz && for target in $$($(CARGO) fuzz list); do $(CARGO) fuzz run --features libfuzzer $$target -- -max_total_time=600; done

fuzz-stable: ## half a million changed inputs for each parser, with a stable toolchain (about an hour)
	SUTURE_MUTANTS=500000 $(CARGO) test --release --package suture-fuzz --package suture-go --test corpus --test mutants

clean-cache: ## forgets fetched sources and what was built of them
	rm -rf $(CACHE)
