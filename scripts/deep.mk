# The long checks. `make deep NAME=pause` makes `test-pause`, and the first one is the default.
DEEP_CHECKS := test-slow test-share test-pause test-dashboard test-chain lint-chain real short-way recipes kernels apparmor debian-13 aarch64 try-install \
  try-service try-deploy properties differential histories rollouts model sim mutants fleet-kills soak fuzz fuzz-stable docs
.PHONY: $(DEEP_CHECKS)

.PHONY: test-deep
test-deep: test-slow

test-slow: setup ## the slow tests that CI leaves out, the drills on ZooKeeper, etcd, redis, corosync and the demo chain, and the documentation of the crates
	@DEEP=1 scripts/test
	@SUTURE_TEST_EVERY_CALL=1 scripts/test --test livepatch
	$(CARGO) test --profile $(PROFILE) --workspace --doc --quiet
	@$(MAKE) --no-print-directory docs lint-chain test-chain
	@$(MAKE) --no-print-directory differential
	@demo/run --short
	@demo/run --agent
	@demo/run --zookeeper good-patch bad-patch
	@scripts/test-dashboard demo
	@demo/run --etcd-module good-patch
	@demo/run --redis-cluster good-patch
	@demo/run --corosync good-patch near-timeout
	@PATCHES='frame-length bad-lag bad-fork reserved-keys' demo/run --drill good-patch slow-patch forking-patch partition rule-activation

test-share: setup ## the twentieth of the slow tests that CI runs for this commit; SHARE=1 to 20 selects another
	@scripts/test-deep-share

test-pause: setup ## the tests that stop processes, with the program as it is shipped
	@PROFILE=release scripts/test --test livepatch --test cli

test-dashboard: setup ## drives the fleet demo through its page in Chromium; screenshots go to demo/out/fleet
	@scripts/test-dashboard

test-chain: chain ## runs validators, and patches them live (a minute)
	$(CHAIN) $(CARGO) test --quiet --locked --workspace --lib --bins --tests

# As a wrapper of `build`, clippy uses the compiled dependencies. `cargo clippy` would check them all again.
lint-chain: ## lints of the demo chain
	@mkdir -p target/chain
	$(CHAIN) RUSTC_WORKSPACE_WRAPPER=clippy-driver CLIPPY_ARGS=-Dwarnings flock $(CURDIR)/target/chain/lock $(CARGO) build --quiet --locked --workspace --all-targets

real: real-clients ## runs real-clients, and patches a stock package, nginx, haproxy, unbound, memcached, redis, libexpat and Spring Boot (half an hour more)
	$(CARGO) test --release --package suture --test real_programs -- --ignored

short-way: ## types fix, init, join, propose and approve on throwaway machines, with daemons in C, Go, Java and Rust (needs root; an hour, the first time)
	@scripts/setup systemd-nspawn:systemd-container slirp4netns:slirp4netns
	@for scenario in verdicts c web go java advisories; do scripts/try-short-way $$scenario || exit; done

recipes: setup ## runs the probe of each shipped recipe on a vulnerable release, and its boundary probe on a fixed one (an hour); ONLY="nats-server log4j-core"
	@scripts/check-recipes $$(scripts/build suture)/suture $(CACHE)/recipes $(ONLY)
	@for script in $(if $(ONLY),,recipes/*/check-boundaries); do $$script $(CACHE)/$${script%/*}-boundaries || exit; done

kernels: ## patches services on the oldest and the newest kernel of the Debian archives, and under their restrictions (some minutes)
	$(CARGO) build --quiet --release --package suture
	@scripts/kernels

apparmor: setup ## builds and rehearses in an emulated machine with AppArmor's profile for bubblewrap (needs root; some minutes)
	@SUTURE=$$(scripts/build suture)/suture scripts/apparmor

debian-13: setup ## runs fix on ten daemons and libraries in a Debian 13 system, or on ONLY these (needs root; hours); CI runs ONLY=sample
	@benches/debian-13/run $$(scripts/build suture)/suture target/real/debian-13 $(ONLY)

aarch64: setup ## scans, patches ZooKeeper, and restarts daemons in fleets of an emulated aarch64 machine (needs root; half an hour, the first time)
	@scripts/try-aarch64 $$(scripts/build suture)/suture

try-install: setup ## makes the package and installs it in a system of its own, and the program with cargo (two minutes)
	@scripts/package
	@scripts/try-package
	@scripts/try-install

try-service: setup package ## boots a Debian in a container, with agent and server as services there, and updates nginx (two minutes; needs systemd-container)
	@scripts/try-service

try-deploy: setup package ## runs the tarball on Debian 11 and 13, and builds and runs the container images
	@scripts/try-deploy

properties: ## the property tests of policy, agent and cases with 2,000 cases each (some minutes)
	PROPTEST_CASES=2000 $(CARGO) test --release --package suture-policy --package suture-agent --package suture-case

differential: setup ## compares generated services in C, Go and Java, once patched, with their fixed builds, with 37 fixed shapes and 100 composed ones; SEEDS=37..1037 takes hours
	DIFFERENTIAL_SEEDS=$(or $(SEEDS),0..137) $(CARGO) test --profile $(PROFILE) --workspace --test livepatch differential -- --show-output

histories: setup ## backports the fixes of 1,000 generated upstream histories in Go, and compares the daemon with real builds; SEED=7 COUNT=1 repeats one
	@scripts/check-histories $$(scripts/build suture)/suture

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

fuzz: ## ten minutes for each fuzz target (needs cargo-fuzz and a nightly toolchain)
	cd fuzz && for target in $$($(CARGO) fuzz list); do $(CARGO) fuzz run --features libfuzzer $$target -- -max_total_time=600; done

fuzz-stable: ## half a million changed inputs for each parser, with a stable toolchain (about an hour)
	SUTURE_MUTANTS=500000 $(CARGO) test --release --package suture-fuzz --package suture-go --test corpus --test mutants

docs: ## documentation of all crates, warnings denied
	RUSTDOCFLAGS='-D warnings' $(CARGO) doc --workspace --no-deps --document-private-items --quiet
