# Builds and runs the tests (tests/README.md). The macros are in the Makefile.

# --- Variants of the build ---------------------------------------------------------------------
#
# FLAGS: some sources are compiled once more with these further flags, into $(BUILD)/VARIANT.
# SETTINGS: everything is built once more in $(BUILD)/VARIANT, by $(MAKE) $(call whole,VARIANT) TARGET.

ASAN := -fsanitize=address,undefined -fno-sanitize-recover=all

# Reports each durable step to the test (base/steps.h), and has the hooks of planted bugs.
FLAGS.steps           := -DDURABLE_STEPS -DNODE_MUTANTS -DFORWARD_MUTANTS
# Counts its work instead of measuring time (tests/counting/steps.c).
FLAGS.counting        := -O1 -w -fsanitize-coverage=trace-pc
# The planted bugs of each simulator. A struct of raft/ has another layout with them.
FLAGS.mutants         := -DRAFT_MUTANTS
FLAGS.forward-mutants := -DFORWARD_MUTANTS
FLAGS.node-mutants    := -DNODE_MUTANTS
FLAGS.preload         := -fPIC
# The code of the unit tests themselves runs for a shorter time than -O2 needs to compile it.
FLAGS.unit            := $(if $(filter -O2,$(OPT)),-Og)
SETTINGS.asan         := OPT=-O1 MALLOC= QUOIN_SANITIZED=1 SANITIZE="$(ASAN)"
SETTINGS.tsan         := OPT=-O1 MALLOC= QUOIN_SANITIZED=1 SANITIZE=-fsanitize=thread
SETTINGS.libfuzzer    := OPT=-O1 MALLOC= CC=clang SANITIZE="$(ASAN) -fsanitize=fuzzer-no-link"
SETTINGS.coverage     := OPT=-O0 CFLAGS="$(CFLAGS) --coverage"

VARIANTS := $(patsubst FLAGS.%,%,$(filter FLAGS.%,$(.VARIABLES)))
$(foreach variant,$(VARIANTS),$(call compile,$(BUILD)/$(variant),$(FLAGS.$(variant))))
whole = BUILD=$(BUILD)/$1 $(SETTINGS.$1) QUOIN_SERVER=$(BUILD)/$1/quoin-server \
        QUOIN_ADMIN=$(BUILD)/$1/quoin-admin QUOIN_TOOLS=$(BUILD)/$1/tools

# --- Programs ----------------------------------------------------------------------------------

# About 200 programs are linked, and gold needs half of the time of the default linker. mold 1.10 is
# faster still, but makes programs that do not load if all their thread-local data are zero.
LINKER    := $(if $(SANITIZE),,$(if $(shell command -v ld.gold),-fuse-ld=gold))
TEST_LIBS := $(LINKER) $(call libs,cmocka) $(LIBS)
wrap       = $(addprefix -Xlinker --wrap=,$1)

# $(call programs,FOLDER,SOURCES,VARIANT,OBJECTS,LINK FLAGS): $(BUILD)/FOLDER/x for each source x.c with a main().
programs = $(foreach source,$2,$(call program,$(BUILD)/$1/$(basename $(notdir $(source))),\
               $(call objects,$(source),$3) $4,$5))

TESTLIB_SRC := $(wildcard tests/lib/*.c)
TESTLIB     := $(call objects,$(TESTLIB_SRC)) $(LIB)
SIM_SRC     := $(wildcard tests/sim/*/*.c)
FUZZ_SRC    := $(wildcard tests/fuzz/*_fuzz.c)
STEPS_SRC   := $(patsubst %,tests/faults/%.c,crash_matrix_test wal_bound_test log_turn_test durable_trace)
# The sources with hooks. Their objects are linked before the library, and so replace those in it.
STEPS_OBJ   := $(call objects,$(shell grep -lE '"(base/steps|base/mutants|forward/mutants)\.h"' $(SRC)),steps)

# A fuzzer may use Lua without the engine. The linker must still take the replaced functions of Lua.
FUZZ_LIBS := -u __wrap_luaS_newlstr -u __wrap_luaH_set $(TEST_LIBS)

UNIT    := $(call programs,unit,$(wildcard tests/unit/*_test.c),unit,$(TESTLIB),$(TEST_LIBS))
FUZZ    := $(call programs,fuzz,$(FUZZ_SRC),,$(call objects,tests/fuzz/driver.c) $(TESTLIB),$(FUZZ_LIBS))
FUZZED  := $(call programs,fuzzed,$(FUZZ_SRC),,$(TESTLIB),-fsanitize=fuzzer $(FUZZ_LIBS))
TOOLS   := $(call programs,tools,$(wildcard tests/tools/*.c),,$(LIB),$(HIREDIS) $(LIBS))
# Libraries that tests put in front of the C library of a server.
PRELOAD := $(foreach source,$(wildcard tests/preload/*.c),\
               $(call program,$(source:tests/%.c=$(BUILD)/%.so),$(call objects,$(source),preload),-shared -ldl))

# Programs that put themselves between LevelDB and the system: their own write(2) comes first.
TRAPS   := $(call programs,faults,$(filter-out $(STEPS_SRC),$(wildcard tests/faults/*_test.c)),,$(TESTLIB),\
               -rdynamic $(TEST_LIBS) -ldl)
STEPS   := $(call programs,faults,$(STEPS_SRC),steps,$(call objects,$(wildcard tests/faults/steps/*.c),steps) \
               $(filter-out %/main.o,$(ADMIN_OBJ)) $(STEPS_OBJ) $(TESTLIB),$(TEST_LIBS))

# A program that records the calls of these functions. The linker redirects those between two source files.
FORWARD_TRACE_CALLS := home_new home_send home_receive home_forget_client home_set_leader home_handle_link \
                       home_end_request home_give_up_request home_apply_entry home_store_result serving_new serving_set_leadership serving_receive \
                       serving_next_task serving_finish_request transport_send exec_record_effect \
                       exec_record_effect_of_run home_handle_dropped_requests
cluster_trace  = $(call programs,faults,tests/faults/$1.c,steps,$(call objects,tests/faults/trace/events.c,steps) \
                     $(call objects,$(SIM_SRC)) $(STEPS_OBJ) $(TESTLIB),$(call wrap,$2) $(TEST_LIBS))
FORWARD_TRACE := $(call cluster_trace,forward_trace,$(FORWARD_TRACE_CALLS))
TXN_TRACE_CALLS := node_turn node_close txn_wire_send parts_commit
TXN_TRACE     := $(call cluster_trace,txn_trace,$(TXN_TRACE_CALLS))

COUNTING_CALLS := node_open $(shell sed -n 's/^COUNTED[A-Z_]*.\([a-z_]*\),.*/\1/p' tests/counting/steps.c)
COUNTING := $(call program,$(BUILD)/counting/quoin-server,$(call objects,$(SRC) src/node/main.c,counting) \
                $(call objects,tests/counting/steps.c) $(EMBEDDED),$(call wrap,$(COUNTING_CALLS)) $(LIBS))

# A simulator is one file with main(); its parts are in a folder beside it.
# $(call with_mutants,SIMULATOR,VARIANT,SOURCES[,OBJECTS]) builds it with its planted bugs from only these files.
with_mutants = $(call programs,$2/sim,tests/sim/$1.c,$2,$(call library,$(BUILD)/$2/parts.a,$(call objects,$3,$2) $4),\
                   $(TEST_LIBS))
SIM_PLAIN   := $(call programs,sim,$(wildcard tests/sim/*.c),,$(call objects,$(SIM_SRC)) $(TESTLIB),$(TEST_LIBS))
SIM_RAFT    := $(call with_mutants,sim_raft,mutants,$(wildcard src/base/*.c src/raft/*.c tests/lib/raft_net*.c))
SIM_FORWARD := $(call with_mutants,sim_forward,forward-mutants,\
                   $(wildcard src/base/*.c src/codec/*.c src/codec/*/*.c src/rpc/*.c src/forward/*.c \
                              tests/sim/relay/*.c))
SIM_NODE    := $(call with_mutants,sim_node,node-mutants,$(SIM_SRC) $(TESTLIB_SRC) $(SRC),$(EMBEDDED))
SIM         := $(SIM_RAFT) $(SIM_FORWARD) $(filter-out %/sim_raft %/sim_forward,$(SIM_PLAIN))

# Each source of the tests, in the variant that it is written for.
TEST_SRC := $(filter tests/%.c,$(C_FILES))
IN_STEPS := $(STEPS_SRC) $(wildcard tests/faults/*_trace.c) tests/faults/steps/% tests/faults/trace/%
TEST_OBJ := $(call objects,$(filter-out $(IN_STEPS) tests/unit/% tests/preload/%,$(TEST_SRC))) \
            $(call objects,$(filter $(IN_STEPS),$(TEST_SRC)),steps) \
            $(call objects,$(filter tests/unit/%,$(TEST_SRC)),unit)
$(filter-out %/counting/steps.o,$(TEST_OBJ)) $(call objects,$(TEST_SRC),mutants) \
    $(call objects,$(TEST_SRC),forward-mutants) $(call objects,$(TEST_SRC),node-mutants): | $(BUILD)/packages-test

.PHONY: objects deps-test deps-clients
objects: $(call objects,$(filter src/%.c utils/%.c,$(C_FILES))) $(TEST_OBJ) ## compile everything, and link nothing

deps-test: ## install the packages the tests need
	@deps/install test
deps-clients: ## install the clients of others for `make clients`; tests that miss one of them fail
	@deps/install full || deps/install test

# --- What is run -------------------------------------------------------------------------------

JOBS    ?= $(CPUS)
# The distribution's Python is a fifth faster than one that pyenv has compiled, and starts without a wrapper.
PYTHON  ?= $(firstword $(wildcard /usr/bin/python3) python3)
RUN     := MAKEFLAGS= $(PYTHON) tests/run -j $(JOBS) --timeout 900
# After a command that failed: a missing package may be the cause, and is then named.
OR_NAME := || { deps/install --dry-run full; exit 1; }
SEEDS   ?= 1:300
export QUOIN_BUILD := $(BUILD)
export QUOIN_SERVER ?= $(SERVER)
export QUOIN_COUNTING := $(COUNTING)
export QUOIN_ADMIN ?= $(ADMIN)
export QUOIN_TOOLS ?= $(BUILD)/tools
export QUOIN_SANITIZED
export QUOIN_PRELOAD ?= $(BUILD)/preload

TIDY_RUN     := tests/run_test.py tests/tidy/tidy_test.py tests/tidy/tidy.py
SIM_RUN      := $(foreach program,$(SIM),"$(program) --seeds $(SEEDS)") \
                "$(SIM_RAFT) --mutants --seeds 1:20000" "$(SIM_FORWARD) --mutants --seeds 700:1000"
PROTOCOL_RUN := $(sort $(wildcard tests/protocol/*.py))
# Every command also works without rows; these files reach all places that differ.
MEMORY_ONLY_RUN := "tests/protocol/differential.py --memory-only --commands 50000" \
                   $(foreach file,databases dump events expiry functions hash_expiry keys \
                   scripts strings tracking transactions,"tests/protocol/$(file).py --memory-only")
# The same comparisons with nearly each collection in tiny pages.
PAGED_DIFF   := "tests/protocol/differential.py --paged --commands 8000"
PAGED_LIVES  := "tests/faults/several_lives.py --paged --cases 2"
CLIENTS_RUN  := $(sort $(wildcard tests/clients/*.py))
# `make test` runs one of 6 parts of these programs through a follower, and one of 12 parts also with
# 16 shards. The commit decides which, unless SHARE does.
FOLLOWER_ALL := $(PROTOCOL_RUN) $(CLIENTS_RUN)
share_number  = $(or $(SHARE),$(shell echo $$((0x$$(git rev-parse --short HEAD 2>/dev/null || echo 0) % $1 + 1))))
share_of      = $(shell printf '%s\n' $(FOLLOWER_ALL) | awk 'NR % $1 + 1 == $(call share_number,$1)')
FOLLOWER_SHARE = $(call share_of,6)
SHARDS_SHARE  = $(call share_of,12)
via_follower  = $(patsubst %,"% --via-follower",$1)
with_shards   = $(patsubst %,"% --via-follower --shards 16",$1)
FAULTS_RUN   := $(TRAPS) $(filter-out %/crash_matrix_test %_trace,$(STEPS)) $(sort $(wildcard tests/faults/*.py)) \
                "$(BUILD)/faults/crash_matrix_test forming"
# The other parts of the crash matrix use no real clock.
MATRIX_RUN   := $(foreach runs,one lives archive three repairs,"$(BUILD)/faults/crash_matrix_test $(runs)")
# Slow programs of the lists above that only compute.
COMPUTING    := tests/tidy/tidy.py tests/faults/linearizability.py $(BUILD)/unit/value_property_test \
                $(BUILD)/unit/exec_changes_test
# The models of tla/ are checked by tla/check; models.txt says what each must find.
TLA_RUN      := $(if $(wildcard tla/models.txt),tla/tlc_test.mjs tla/check \
                "tla/trace SnapshotOrdering $(BUILD)/faults/durable_trace" "tla/trace Forwarding $(FORWARD_TRACE)" \
                "tla/trace Transactions $(TXN_TRACE)")

FAULTS_BUILT := $(SERVER) $(COUNTING) $(ADMIN) $(TRAPS) $(STEPS) $(TOOLS) $(PRELOAD)

# --- Targets: one word for each kind of test ---------------------------------------------------

.PHONY: check test tidy unit sim sim-mutants tla protocol clients follower shards faults diff soak upgrade-test

check: deps-test ## a first verdict in three minutes: style, a short simulation, the quick unit and protocol tests
	@$(MAKE) -s all $(UNIT) $(BUILD)/sim/sim_node
	@$(RUN) --quick $(UNIT) $(shell grep -L 'counting=' $(PROTOCOL_RUN)) \
	    --background tests/tidy/tidy.py "$(BUILD)/sim/sim_node --seeds 1:20" $(OR_NAME)

# The clients of the benchmark are only compiled. The programs in the background use no real clock.
# The packages that the compiler does not need are installed while it works.
test: ## everything that must hold before a commit; ends with "N passed, N failed"
	@deps/install headers
	@$(MAKE) -s deps-clients $(FAULTS_BUILT) $(UNIT) $(FUZZ) $(SIM) $(FORWARD_TRACE) $(TXN_TRACE) $(BENCH)
	@echo "This run includes: make follower SHARE=$(call share_number,6); make shards SHARE=$(call share_number,12)"
	@$(RUN) $(filter-out $(COMPUTING),$(TIDY_RUN) $(UNIT) $(PROTOCOL_RUN) $(CLIENTS_RUN) $(FAULTS_RUN)) \
	    $(MEMORY_ONLY_RUN) $(PAGED_DIFF) $(PAGED_LIVES) $(call via_follower,$(FOLLOWER_SHARE)) \
	    $(call with_shards,$(SHARDS_SHARE)) \
	    --background $(COMPUTING) $(FUZZ) $(SIM_RUN) $(TLA_RUN) $(MATRIX_RUN) $(OR_NAME)

tidy: all ## the house style and the structure, as far as a tool can check them
	@$(RUN) $(TIDY_RUN) $(OR_NAME)

unit: $(UNIT) ## unit and property tests
	@$(RUN) $(UNIT) $(OR_NAME)

sim: $(SIM) ## the simulators over SEEDS=from:count
	@$(RUN) $(SIM_RUN) $(OR_NAME)

sim-mutants: $(SIM_RAFT) $(SIM_FORWARD) $(SIM_NODE) ## the simulators must find every planted bug
	@$(RUN) --timeout 3600 "$(SIM_RAFT) --mutants --seeds 1:20000" "$(SIM_FORWARD) --mutants --seeds 700:1000" \
	    "$(SIM_NODE) --mutants --seeds 1:2400" $(OR_NAME)

tla: deps-test ## the models in tla/, and traces of the C against them
	@$(MAKE) -s $(BUILD)/faults/durable_trace $(FORWARD_TRACE) $(TXN_TRACE)
	@$(RUN) $(TLA_RUN) $(OR_NAME)

protocol: $(SERVER) $(ADMIN) $(COUNTING) ## the protocol and every command against a running server
	@$(RUN) $(PROTOCOL_RUN) $(MEMORY_ONLY_RUN) $(PAGED_DIFF) $(OR_NAME)

clients: deps-clients ## redis-cli, client libraries, job queues and web sessions against a running server
	@$(MAKE) -s all
	@$(RUN) $(CLIENTS_RUN) $(OR_NAME)

follower: deps-clients ## all protocol and client tests through a follower of three nodes; SHARE=n: one part
	@$(MAKE) -s all $(COUNTING)
	@$(RUN) $(call via_follower,$(if $(SHARE),$(FOLLOWER_SHARE),$(FOLLOWER_ALL))) $(OR_NAME)

shards: deps-clients ## the same with 16 shards, whose leaders are on all three nodes; SHARE=n: one part
	@$(MAKE) -s all $(COUNTING)
	@$(RUN) $(call with_shards,$(if $(SHARE),$(SHARDS_SHARE),$(FOLLOWER_ALL))) $(OR_NAME)

faults: deps-clients ## kill -9, full disk, damaged files, data beyond memory
	@$(MAKE) -s $(FAULTS_BUILT)
	@$(RUN) $(FAULTS_RUN) $(PAGED_LIVES) --background $(MATRIX_RUN) $(OR_NAME)

COMMANDS ?= 1000000
FAMILIES ?= $(patsubst tests/protocol/families/%.py,%,$(wildcard tests/protocol/families/[a-z]*.py))
CASES ?= 10000
diff: $(SERVER) ## COMMANDS=n random commands of each family, and CASES=n with several connections, compared with redis-server
	@(seed=$${SEED:-$$(date +%s)}; for family in $(FAMILIES); do for protocol in 2 3; do \
	    echo "== $$family, RESP$$protocol, seed $$seed"; \
	    tests/protocol/differential.py --commands $(COMMANDS) --family $$family --protocol $$protocol \
	        --seed $$seed || exit 1; \
	done; done; \
	for protocol in 2 3; do \
	    echo "== several connections, RESP$$protocol, seed $$seed"; \
	    tests/protocol/connections_differential.py --cases $(CASES) --protocol $$protocol --seed $$seed || exit 1; \
	done) $(OR_NAME)

upgrade-test: deps-test ## build the previous release from the history, and upgrade a cluster under load
	@$(MAKE) -s all
	@$(RUN) --timeout 7200 tests/upgrade/rolling_upgrade.py

soak: deps-clients ## the fault tests at full size, more seeds, a long comparison, `make follower shards upgrade-test`
	@$(MAKE) -s $(FAULTS_BUILT) $(FORWARD_TRACE) $(TXN_TRACE) $(SIM) $(BUILD)/unit/exec_changes_test
	@$(MAKE) -s lintian
	@$(RUN) $(call via_follower,$(FOLLOWER_ALL)) $(call with_shards,$(FOLLOWER_ALL)) $(OR_NAME)
	@QUOIN_SOAK=1 $(RUN) --timeout 7200 $(FAULTS_RUN) $(MATRIX_RUN) tests/protocol/churn.py \
	    "tests/protocol/differential.py --commands $(COMMANDS)" \
	    "tests/protocol/differential.py --paged --commands $(COMMANDS)" "tests/faults/several_lives.py --paged" \
	    tests/protocol/changes_replay.py $(BUILD)/unit/exec_changes_test \
	    "tests/protocol/connections_differential.py --cases $(CASES)" \
	    "tla/trace SnapshotOrdering $(BUILD)/faults/durable_trace 3:40" "tla/trace Forwarding $(FORWARD_TRACE) 7:200" \
	    "tla/trace Transactions $(TXN_TRACE) 4:200" \
	    $(foreach program,$(SIM),"$(program) --seeds 1:20000") \
	    "$(BUILD)/sim/sim_node --transactions --seeds 1:5000" $(OR_NAME)
	@$(MAKE) -s upgrade-test

# --- Targets in whole variants: each has a second target that runs inside the variant -----------

.PHONY: asan sanitized asan-meet tsan met coverage covered fuzz fuzzed

asan: ## unit, fuzz, simulator and protocol tests, and the test in which features meet, with sanitizers
	@$(MAKE) $(call whole,asan) sanitized

sanitized: $(BUILD)/quoin-server $(BUILD)/quoin-admin $(COUNTING) $(UNIT) $(FUZZ) $(SIM) $(TOOLS)
	@$(RUN) $(UNIT) $(FUZZ) $(foreach program,$(SIM),"$(program) --seeds 1:30") $(PROTOCOL_RUN) \
	    tests/faults/features_meet.py $(OR_NAME)

# MEET has options of tests/faults/features_meet.py, for instance MEET="--minutes 60 --seconds 20".
MEET ?=
asan-meet: ## only the test in which features meet, with the sanitizers of asan; MEET="options"
	@$(MAKE) $(call whole,asan) met

tsan: ## the test in which features meet, with io-threads under ThreadSanitizer; MEET="options"
	@TSAN_OPTIONS="suppressions='$(CURDIR)/tests/faults/meeting/tsan_suppressions.txt' $(TSAN_OPTIONS)" \
	    $(MAKE) $(call whole,tsan) MEET="--set io-threads=3 $(MEET)" met

met: $(BUILD)/quoin-server $(BUILD)/tools/directives
	@tests/faults/features_meet.py $(MEET)

# Assertions and the hooks of planted bugs are not branches that a test should take. Simulators run a few seeds
# only: at -O0 with counters, each seed takes several times as long. sim_raft is compiled without planted bugs here.
COVERAGE := $(BUILD)/coverage/trace.info
LCOV     := lcov --quiet --rc lcov_branch_coverage=1 --rc 'lcov_excl_br_line=ASSERT|UNREACHABLE|_MUTANT' \
                --rc lcov_excl_line=UNREACHABLE
coverage: ## lines and branches that unit, property and simulator tests reach, by folder
	@deps/install coverage
	@find $(BUILD)/coverage -name '*.gcda' -delete 2>/dev/null || true
	@$(MAKE) $(call whole,coverage) covered
	@$(LCOV) --capture --directory $(BUILD)/coverage --output-file $(COVERAGE) 2>/dev/null
	@tests/coverage $(COVERAGE)
	@echo "files of a folder and the lines that no test reached: tests/coverage $(COVERAGE) FOLDER"

covered: $(UNIT) $(BUILD)/sim/sim_node $(BUILD)/sim/sim_raft
	@$(RUN) --timeout 1200 $(UNIT) "$(BUILD)/sim/sim_node --seeds 1:20" "$(BUILD)/sim/sim_raft --seeds 1:300" || \
	    echo "tests failed, so the figures below are too low"

# libFuzzer needs clang; each target works on its own corpus, which grows in $(BUILD)/corpus.
FUZZ_SECONDS ?= 60
fuzz: ## each fuzz target for FUZZ_SECONDS=n under libFuzzer
	@$(MAKE) $(call whole,libfuzzer) fuzzed

fuzzed: $(FUZZED)
	@failed=0; for target in $(FUZZED); do \
	    name=$$(basename $$target); corpus=$(BUILD)/corpus/$$name; mkdir -p $$corpus; \
	    echo "== $$name"; \
	    $$target -max_total_time=$(FUZZ_SECONDS) -print_final_stats=1 -artifact_prefix=fuzz-failed-$$name- \
	        $$corpus $$(ls -d tests/fuzz/corpus/$$name 2>/dev/null) >$$corpus.log 2>&1 || failed=1; \
	    tail -n 8 $$corpus.log; \
	done; exit $$failed
