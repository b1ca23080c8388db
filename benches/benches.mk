# The measurements. `make bench NAME=fleet` makes `bench-fleet`, and the first one is the default.
BENCHES := bench-figures bench-fleet bench-kubernetes bench-groups bench-chain bench-scanners releases advisories packages updates go-fixes jvm-fixes
.PHONY: $(BENCHES)

bench-figures: setup ## the figures that the documents quote (about forty minutes; the first time twenty more, for builds)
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
	  $$bench jvm-loading --directory $(CACHE)/jvm-fixes; \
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

bench-groups: setup ## etcd, CometBFT and ZooKeeper under load, patched live and by rolling restart; table, and plot in demo/out (five minutes after the builds)
	@PROFILE=release demo/run --etcd-module beside-restart
	@PROFILE=release demo/run --cometbft beside-restart
	@PROFILE=release demo/run --zookeeper beside-restart

bench-scanners: setup ## the findings of a scan beside osv-scanner's, on imitated roots of three families (needs root; a minute)
	@SUTURE=$$(scripts/build suture)/suture OSV_SCANNER=$$(scripts/foreign conda osv-scanner=2.2.2)/bin/osv-scanner benches/scanners

bench-kubernetes: setup ## an agent with 100 pods, and a server with 100,000 instances (needs root; twenty minutes after the builds)
	@programs=$$(PROFILE=release scripts/build suture); SUTURE=$$programs/suture benches/kubernetes
	$(CARGO) test --quiet --package suture-fleet --test fleet -- --ignored --nocapture fifty_thousand
	@$(MAKE) --no-print-directory bench-fleet PARTS="instances --databases postgresql"

bench-chain: setup ## seven validators under load, patched live and by rolling restart; plot in demo/out (five minutes; the first time six more)
	@programs=$$(PROFILE=release demo/build-chain --optimised frame-length); \
	  $(CHAIN) TMPDIR=/dev/shm CHAIN_PROGRAMS=$$programs $(CARGO) run --quiet --locked --release --bin bench-chain -- $(CURDIR)/demo/out

releases: ## counts what `suture fix` closes in released daemons (two hours; needs root); ONLY="etcd kafka"
	@programs=$$(PROFILE=release scripts/build suture); benches/releases $$programs/suture $(CACHE)/releases $(ONLY)

advisories: ## runs `suture fix` on 40 drawn Go advisories, and attacks each service (half an hour; needs root); DATABASE=all.zip ONLY="GO-2024-3344"
	@programs=$$(scripts/build suture); benches/advisories/run $$programs/suture $(ONLY)

packages: ## tries twenty daemons of the distribution: can they be patched as shipped, does their last security fix go live (hours)
	$(CARGO) build --quiet --release --package suture --package suture-bench
	@programs=$${CARGO_TARGET_DIR:-target}/release; $$programs/suture-bench --suture $$programs/suture packages --directory $(CACHE)/packages

updates: ## tries security fixes of Rust crates in small daemons: do they go live by `cargo update` (ten minutes); ONLY="bytes h2"
	@programs=$$(scripts/build suture suture-bench); $$programs/suture-bench --suture $$programs/suture updates --directory $(CACHE)/updates $(ONLY)

go-fixes: ## tries security fixes of Go modules: do they go live by `suture build --module` (an hour); ONLY="net geth"
	@programs=$$(scripts/build suture suture-bench); $$programs/suture-bench --suture $$programs/suture go-fixes --directory $(CACHE)/go-fixes $(ONLY)

jvm-fixes: setup ## tries security fixes of jars: do they go live by `suture build --to` (a quarter of an hour); ONLY="netty tomcat"
	@programs=$$(scripts/build suture suture-bench); $$programs/suture-bench --suture $$programs/suture jvm-fixes --directory $(CACHE)/jvm-fixes $(ONLY)
