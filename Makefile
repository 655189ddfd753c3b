# Quoin: a Redis-protocol datastore that does not lose acknowledged writes. `make help` tells the targets.

ifeq ($(origin CC),default)
CC      := gcc
endif
BUILD   ?= build
OPT     ?= -O2
WARN    := -Wall -Wextra -Wpedantic -Wshadow -Wconversion -Wstrict-prototypes -Wvla -Wswitch-enum -Werror
CFLAGS_ALL := -std=c11 -D_GNU_SOURCE -Isrc -Itests/lib -g $(OPT) $(WARN) -fno-omit-frame-pointer -pthread $(SANITIZE) $(CFLAGS)
MALLOC  ?= -ljemalloc
# Lua is linked statically, so that lua_wrappers.c and table_growth.c can replace some of its functions.
LUA     := -l:liblua5.1.a -Wl,--wrap=luaS_newlstr,--wrap=lua_rawgeti,--wrap=lua_next \
           -Wl,--wrap=luaL_checknumber,--wrap=luaL_checkinteger \
           -Wl,--wrap=luaH_set,--wrap=luaH_setnum,--wrap=luaH_resizearray
LIBS    := -lleveldb -lxxhash -lssl -lcrypto $(LUA) $(MALLOC) -lm -pthread

SRC     := $(filter-out src/node/main.c,$(wildcard src/*/*.c src/*/*/*.c))
OBJ     := $(SRC:%.c=$(BUILD)/%.o)
LIB     := $(BUILD)/libquoin.a
SERVER  := src/quoin-server
INSPECT := utils/quoin-inspect
INSPECT_OBJ := $(patsubst %.c,$(BUILD)/%.o,$(wildcard utils/inspect/*.c))

TESTLIB_SRC := $(wildcard tests/lib/*.c)
TESTLIB_OBJ := $(TESTLIB_SRC:%.c=$(BUILD)/%.o)
UNIT    := $(patsubst tests/unit/%.c,$(BUILD)/unit/%,$(wildcard tests/unit/*_test.c))
TRAPS   := $(patsubst tests/faults/%.c,$(BUILD)/faults/%,$(wildcard tests/faults/*_test.c))
# Programs that are told of each durable step (base/steps.h) and may plant bugs (base/mutants.h).
STEPS   := $(patsubst %,$(BUILD)/faults/%,crash_matrix_test wal_bound_test log_turn_test durable_trace)
STEPS_PARTS := $(patsubst %.c,$(BUILD)/steps/%.o,$(wildcard tests/faults/steps/*.c)) \
               $(filter-out %/main.o,$(INSPECT_OBJ))
STEPS_OBJ := $(patsubst %.c,$(BUILD)/steps/%.o,$(shell grep -lE '"(base/steps|base/mutants|forward/mutants)\.h"' $(SRC)))
# A program that records the calls of these functions. The linker redirects those between two source files.
FORWARD_TRACE := $(BUILD)/faults/forward_trace
FORWARD_TRACE_CALLS := home_new home_send home_receive home_forget_client home_set_leader home_handle_link \
                       home_end_request home_give_up_request home_apply_entry home_handle_snapshot serving_new serving_set_leadership serving_receive \
                       serving_next_task serving_finish_request transport_send exec_record_effect \
                       exec_record_effect_of_run
SIM_RAFT := $(if $(findstring mutants,$(BUILD)),,$(BUILD)/mutants/sim/sim_raft)
SIM_FORWARD := $(if $(findstring mutants,$(BUILD)),,$(BUILD)/forward-mutants/sim/sim_forward)
SIM_PARTS := $(patsubst %.c,$(BUILD)/%.o,$(wildcard tests/sim/*/*.c))
SIM     := $(SIM_RAFT) $(SIM_FORWARD) $(patsubst tests/sim/%.c,$(BUILD)/sim/%,$(filter-out tests/sim/sim_raft.c tests/sim/sim_forward.c,$(wildcard tests/sim/*.c)))
FUZZ    := $(patsubst tests/fuzz/%.c,$(BUILD)/fuzz/%,$(wildcard tests/fuzz/*_fuzz.c))
PRELOAD := $(patsubst tests/preload/%.c,$(BUILD)/preload/%.so,$(wildcard tests/preload/*.c))
BENCH   := $(patsubst utils/benchlib/%.c,$(BUILD)/bench/%,$(wildcard utils/benchlib/*.c))
TOOLS   := $(patsubst tests/tools/%.c,$(BUILD)/tools/%,$(wildcard tests/tools/*.c))

# A server that counts its work instead of measuring time. The linker redirects these functions.
COUNTING := $(BUILD)/counting/quoin-server
COUNTING_OBJ := $(patsubst %.c,$(BUILD)/counting/%.o,$(SRC) src/node/main.c)
COUNTING_CALLS = node_open $(shell sed -n 's/^COUNTED[A-Z_]*.\([a-z_]*\),.*/\1/p' tests/counting/steps.c)

COMMA := ,

# Objects that only a pattern asks for are kept.
.SECONDARY:

.PHONY: all
all: $(SERVER) $(INSPECT) ## build src/quoin-server and utils/quoin-inspect

# For each group of deps/packages.txt a program that includes its headers and links its libraries. It is compiled before
# anything else, so that what is missing is reported as a package and not as the compiler's words about a header; once,
# and again while a header is not at its usual place.
PACKAGES := $(addprefix $(BUILD)/packages-,build test bench)
HEADERS  := $(filter /usr/include/%,$(file <deps/packages.txt))
LIBS_test := -lcmocka -lhiredis
LIBS_bench := -lhiredis
$(PACKAGES): $(BUILD)/packages-%: deps/packages.txt $(if $(filter-out $(wildcard $(HEADERS)),$(HEADERS)),.FORCE)
	@mkdir -p $(@D)
	@awk 'BEGIN { print "#include <setjmp.h>\n#include <stdarg.h>\n#include <stddef.h>" } \
	    $$1 == "$*" && sub("^/usr/include/", "", $$3) { print "#include <" $$3 ">" } \
	    END { print "int main(void) { return 0; }" }' $< >$@.c
	@$(CC) $(CFLAGS_ALL) -w $@.c -o $@ $(LIBS_$*) $(LIBS) 2>$@.log || \
	    { CC="$(CC)" deps/install --dry-run $* && cat $@.log >&2; exit 1; }

TEST_OBJ := $(TESTLIB_OBJ) $(SIM_PARTS) $(filter $(BUILD)/steps/%,$(STEPS_PARTS)) $(BUILD)/tests/fuzz/driver.o
$(TEST_OBJ) $(UNIT) $(TRAPS) $(STEPS) $(FORWARD_TRACE) $(SIM) $(FUZZ) $(TOOLS): | $(BUILD)/packages-test
$(BENCH): | $(BUILD)/packages-bench

$(BUILD)/%.o: %.c Makefile | $(BUILD)/packages-build
	@mkdir -p $(@D)
	$(CC) $(CFLAGS_ALL) -MMD -MP -c $< -o $@

$(LIB): $(OBJ)
	@rm -f $@
	ar rcs $@ $^

$(BUILD)/quoin-server: $(BUILD)/src/node/main.o $(LIB)
	$(CC) $(CFLAGS_ALL) $^ -o $@ $(LIBS)

# By rename, since a server that runs from the old file keeps it busy.
$(SERVER): $(BUILD)/quoin-server
	cp $< $@.new
	mv $@.new $@

$(BUILD)/quoin-inspect: $(INSPECT_OBJ) $(LIB)
	$(CC) $(CFLAGS_ALL) $^ -o $@ $(LIBS)

$(INSPECT): $(BUILD)/quoin-inspect
	cp $< $@.new
	mv $@.new $@

$(BUILD)/unit/%: tests/unit/%.c $(TESTLIB_OBJ) $(LIB) Makefile
	@mkdir -p $(@D)
	$(CC) $(CFLAGS_ALL) -MMD -MP -MF $@.d $< $(TESTLIB_OBJ) $(LIB) -o $@ -lcmocka $(LIBS)

# Programs that put themselves between LevelDB and the system: their own write(2) comes first.
$(BUILD)/faults/%: tests/faults/%.c $(TESTLIB_OBJ) $(LIB) Makefile
	@mkdir -p $(@D)
	$(CC) $(CFLAGS_ALL) -rdynamic -MMD -MP -MF $@.d $< $(TESTLIB_OBJ) $(LIB) -o $@ -lcmocka $(LIBS) -ldl

# What takes steps is compiled a second time and stands before the library.
$(BUILD)/steps/%.o: %.c Makefile
	@mkdir -p $(@D)
	$(CC) $(CFLAGS_ALL) -DDURABLE_STEPS -DNODE_MUTANTS -DFORWARD_MUTANTS -MMD -MP -c $< -o $@

$(STEPS): $(BUILD)/faults/%: tests/faults/%.c $(STEPS_PARTS) $(STEPS_OBJ) $(TESTLIB_OBJ) $(LIB) Makefile
	@mkdir -p $(@D)
	$(CC) $(CFLAGS_ALL) -DDURABLE_STEPS -DNODE_MUTANTS -MMD -MP -MF $@.d $< $(STEPS_PARTS) $(STEPS_OBJ) \
	    $(TESTLIB_OBJ) $(LIB) -o $@ -lcmocka $(LIBS)

$(FORWARD_TRACE): tests/faults/forward_trace.c $(SIM_PARTS) $(STEPS_OBJ) $(TESTLIB_OBJ) $(LIB) Makefile
	@mkdir -p $(@D)
	$(CC) $(CFLAGS_ALL) -DDURABLE_STEPS -DNODE_MUTANTS -DFORWARD_MUTANTS -MMD -MP -MF $@.d $< $(SIM_PARTS) \
	    $(STEPS_OBJ) $(TESTLIB_OBJ) $(LIB) $(patsubst %,-Wl$(COMMA)--wrap=%,$(FORWARD_TRACE_CALLS)) -o $@ -lcmocka $(LIBS)

$(BUILD)/counting/%.o: %.c Makefile | $(BUILD)/packages-build
	@mkdir -p $(@D)
	$(CC) $(CFLAGS_ALL) -O1 -w -fsanitize-coverage=trace-pc -MMD -MP -c $< -o $@

$(COUNTING): $(COUNTING_OBJ) $(BUILD)/tests/counting/steps.o
	$(CC) $(CFLAGS_ALL) $^ $(patsubst %,-Wl$(COMMA)--wrap=%,$(COUNTING_CALLS)) -o $@ $(LIBS)

# A simulator is one file with main; parts of it stand in a folder beside it.
$(BUILD)/sim/%: tests/sim/%.c $(SIM_PARTS) $(TESTLIB_OBJ) $(LIB) Makefile
	@mkdir -p $(@D)
	$(CC) $(CFLAGS_ALL) -MMD -MP -MF $@.d $< $(SIM_PARTS) $(TESTLIB_OBJ) $(LIB) -o $@ -lcmocka $(LIBS)

# The core alone, with the hooks for planted bugs: a struct is laid out differently there.
$(SIM_RAFT): .FORCE
	@$(MAKE) --no-print-directory BUILD=$(BUILD)/mutants CFLAGS="$(CFLAGS) -DRAFT_MUTANTS" \
	    SRC="$(wildcard src/base/*.c src/raft/*.c)" TESTLIB_SRC="$(wildcard tests/lib/raft_net*.c)" \
	    SIM_PARTS= $(BUILD)/mutants/sim/sim_raft

# Likewise the code that forwards requests.
$(SIM_FORWARD): .FORCE
	@$(MAKE) --no-print-directory BUILD=$(BUILD)/forward-mutants CFLAGS="$(CFLAGS) -DFORWARD_MUTANTS" \
	    SRC="$(wildcard src/base/*.c src/codec/*.c src/forward/*.c) src/store/row_key.c" TESTLIB_SRC= \
	    SIM_PARTS="$(patsubst %.c,$(BUILD)/forward-mutants/%.o,$(wildcard tests/sim/relay/*.c))" \
	    $(BUILD)/forward-mutants/sim/sim_forward
.PHONY: .FORCE

$(BUILD)/fuzz/%: tests/fuzz/%.c $(BUILD)/tests/fuzz/driver.o $(TESTLIB_OBJ) $(LIB) Makefile
	@mkdir -p $(@D)
	$(CC) $(CFLAGS_ALL) -MMD -MP -MF $@.d $< $(BUILD)/tests/fuzz/driver.o $(TESTLIB_OBJ) $(LIB) -o $@ -lcmocka $(LIBS)

$(BUILD)/tools/%: tests/tools/%.c $(LIB) Makefile
	@mkdir -p $(@D)
	$(CC) $(CFLAGS_ALL) -MMD -MP -MF $@.d $< $(LIB) -o $@ -lhiredis $(LIBS)

# Clients of utils/bench.
$(BUILD)/bench/%: utils/benchlib/%.c $(LIB) Makefile
	@mkdir -p $(@D)
	$(CC) $(CFLAGS_ALL) -MMD -MP -MF $@.d $< $(LIB) -o $@ -lhiredis $(LIBS)

# Libraries that tests put in front of the C library of a server.
$(BUILD)/preload/%.so: tests/preload/%.c Makefile
	@mkdir -p $(@D)
	$(CC) $(CFLAGS_ALL) -shared -fPIC $< -o $@ -ldl

-include $(OBJ:.o=.d) $(INSPECT_OBJ:.o=.d) $(TESTLIB_OBJ:.o=.d) $(SIM_PARTS:.o=.d) $(STEPS_PARTS:.o=.d) $(STEPS_OBJ:.o=.d) $(BUILD)/src/node/main.d $(BUILD)/tests/fuzz/driver.d
-include $(COUNTING_OBJ:.o=.d) $(BUILD)/tests/counting/steps.d
-include $(addsuffix .d,$(UNIT) $(TRAPS) $(FORWARD_TRACE) $(SIM) $(FUZZ) $(TOOLS) $(BENCH))

# Compiles everything, and links nothing: the quickest check after a change of a header.
TEST_SRC := $(wildcard tests/*/*.c tests/sim/*/*.c utils/*/*.c)
ALL_OBJ := $(patsubst %.c,$(BUILD)/%.o,$(filter-out tests/faults/% tests/preload/%,$(TEST_SRC)))
.PHONY: objects
objects: $(OBJ) $(ALL_OBJ) $(filter $(BUILD)/steps/%,$(STEPS_PARTS))
-include $(ALL_OBJ:.o=.d)

# --- Running ---------------------------------------------------------------------------------

CPUS    := $(shell nproc 2>/dev/null || echo 1)
BUILD_ALL := $(MAKE) --no-print-directory -j$(CPUS)

.PHONY: run
run: deps-build ## build and start a server on port 6379 with its data in ./data
	@$(BUILD_ALL) $(SERVER)
	@echo "quoin-server on 127.0.0.1:6379, data in ./data; connect with: redis-cli -p 6379 (Ctrl-C stops)"
	@exec $(SERVER) conf/quoin.conf

.PHONY: deps-build deps-test deps-clients deps-bench
deps-build: ## install the packages a build needs (deps/packages.txt)
	@deps/install build
deps-test: ## install the packages the tests need
	@deps/install test
deps-clients: deps-test ## install the clients of others for `make clients`; tests that miss one of them fail
	@deps/install clients || true
deps-bench: ## install the packages `make bench` needs; it does without those that are not to be had
	@deps/install bench || true

# --- Tests: one word per kind; each may be run alone ----------------------------------------

JOBS    ?= $(CPUS)
RUN     := tests/run -j $(JOBS) --timeout 900
# Behind a command that failed: maybe for want of a package, which is named then.
OR_NAME := || { deps/install --dry-run clients; exit 1; }
SEEDS   ?= 1:300
export QUOIN_SERVER ?= $(SERVER)
export QUOIN_COUNTING := $(COUNTING)
export QUOIN_INSPECT ?= $(INSPECT)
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
CLIENTS_RUN  := $(sort $(wildcard tests/clients/*.py))
# The crash matrix in three parts, because each may take minutes on a busy machine.
MATRIX_RUN   := $(foreach runs,one lives three,"$(BUILD)/faults/crash_matrix_test $(runs)")
FAULTS_RUN   := $(filter-out %/crash_matrix_test,$(TRAPS)) $(MATRIX_RUN) $(sort $(wildcard tests/faults/*.py))
# The models of tla/ are checked by tla/check; models.txt says what each must find.
TLA_RUN      := $(if $(wildcard tla/models.txt),tla/tlc_test.mjs tla/check \
                "tla/trace SnapshotOrdering $(BUILD)/faults/durable_trace" "tla/trace Forwarding $(FORWARD_TRACE)")

# The clients of the benchmark are only compiled.
TEST_BUILT   := $(SERVER) $(COUNTING) $(INSPECT) $(UNIT) $(FUZZ) $(SIM) $(TRAPS) $(STEPS) $(FORWARD_TRACE) $(TOOLS) $(PRELOAD) $(BENCH)

.PHONY: test
test: deps-clients ## everything that must hold before a commit; ends with "N passed, N failed"
	@$(BUILD_ALL) $(TEST_BUILT)
	@$(RUN) $(TIDY_RUN) $(UNIT) $(FUZZ) $(SIM_RUN) $(TLA_RUN) $(PROTOCOL_RUN) $(MEMORY_ONLY_RUN) $(CLIENTS_RUN) \
	    $(FAULTS_RUN) $(OR_NAME)

.PHONY: tidy
tidy: ## the house style, as far as a tool can check it
	@$(RUN) $(TIDY_RUN) $(OR_NAME)

.PHONY: unit
unit: $(UNIT) ## unit and property tests
	@$(RUN) $(UNIT) $(OR_NAME)

.PHONY: sim
sim: $(SIM) ## the simulators over SEEDS=from:count
	@$(RUN) $(SIM_RUN) $(OR_NAME)

# The whole node is built a second time with its planted bugs (base/mutants.h).
.PHONY: sim-mutants
sim-mutants: $(SIM_RAFT) $(SIM_FORWARD) ## the simulators must find every planted bug
	@$(MAKE) --no-print-directory BUILD=$(BUILD)/node-mutants CFLAGS="$(CFLAGS) -DNODE_MUTANTS" \
	    $(BUILD)/node-mutants/sim/sim_node
	@$(RUN) --timeout 3600 "$(SIM_RAFT) --mutants --seeds 1:20000" "$(SIM_FORWARD) --mutants --seeds 700:1000" \
	    "$(BUILD)/node-mutants/sim/sim_node --mutants --seeds 1:2400" $(OR_NAME)

.PHONY: tla
tla: deps-test ## the models in tla/, and traces of the C against them
	@$(BUILD_ALL) $(BUILD)/faults/durable_trace $(FORWARD_TRACE)
	@$(RUN) $(TLA_RUN) $(OR_NAME)

.PHONY: protocol
protocol: $(SERVER) $(COUNTING) ## the protocol and every command against a running server
	@$(RUN) $(PROTOCOL_RUN) $(MEMORY_ONLY_RUN) $(OR_NAME)

.PHONY: clients
clients: deps-clients ## redis-cli, client libraries, job queues and web sessions against a running server
	@$(BUILD_ALL) $(SERVER)
	@$(RUN) $(CLIENTS_RUN) $(OR_NAME)

.PHONY: faults
faults: $(SERVER) $(COUNTING) $(INSPECT) $(TRAPS) $(TOOLS) $(PRELOAD) ## kill -9, full disk, damaged files, data beyond memory
	@$(RUN) $(FAULTS_RUN) $(OR_NAME)

.PHONY: diff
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

.PHONY: soak
soak: $(SERVER) $(COUNTING) $(INSPECT) $(TRAPS) $(BUILD)/faults/durable_trace $(FORWARD_TRACE) $(TOOLS) $(PRELOAD) ## the fault tests at full size, more seeds, a long comparison
	@QUOIN_SOAK=1 $(RUN) --timeout 7200 $(FAULTS_RUN) tests/protocol/churn.py "tests/protocol/differential.py --commands $(COMMANDS)" \
	    "tests/protocol/connections_differential.py --cases $(CASES)" \
	    "tla/trace SnapshotOrdering $(BUILD)/faults/durable_trace 3:40" "tla/trace Forwarding $(FORWARD_TRACE) 7:200" \
	    $(foreach program,$(SIM),"$(program) --seeds 1:20000") $(OR_NAME)

.PHONY: asan
ASAN := -fsanitize=address,undefined -fno-sanitize-recover=all
asan: ## unit, fuzz, simulator and protocol tests, and the test in which features meet, with sanitizers
	@$(MAKE) --no-print-directory BUILD=$(BUILD)/asan SANITIZE="$(ASAN)" MALLOC= OPT=-O1 \
	    QUOIN_SERVER=$(BUILD)/asan/quoin-server QUOIN_TOOLS=$(BUILD)/asan/tools QUOIN_SANITIZED=1 sanitized

.PHONY: sanitized
sanitized: $(BUILD)/quoin-server $(COUNTING) $(UNIT) $(FUZZ) $(SIM) $(TOOLS)
	@$(RUN) $(UNIT) $(FUZZ) $(foreach program,$(SIM),"$(program) --seeds 1:30") $(PROTOCOL_RUN) \
	    tests/faults/features_meet.py $(OR_NAME)

# MEET has options of tests/faults/features_meet.py, for instance MEET="--minutes 60 --seconds 20".
MEET ?=
.PHONY: asan-meet
asan-meet: ## only the test in which features meet, with the sanitizers of asan; MEET="options"
	@$(BUILD_ALL) BUILD=$(BUILD)/asan SANITIZE="$(ASAN)" MALLOC= OPT=-O1 \
	    QUOIN_SERVER=$(BUILD)/asan/quoin-server QUOIN_TOOLS=$(BUILD)/asan/tools QUOIN_SANITIZED=1 met

.PHONY: tsan
tsan: ## the test in which features meet, with io-threads under ThreadSanitizer; MEET="options"
	@TSAN_OPTIONS="suppressions='$(CURDIR)/tests/faults/meeting/tsan_suppressions.txt' $(TSAN_OPTIONS)" \
	    $(BUILD_ALL) BUILD=$(BUILD)/tsan SANITIZE=-fsanitize=thread MALLOC= OPT=-O1 \
	    QUOIN_SERVER=$(BUILD)/tsan/quoin-server QUOIN_TOOLS=$(BUILD)/tsan/tools QUOIN_SANITIZED=1 \
	    MEET="--set io-threads=3 $(MEET)" met

.PHONY: met
met: $(BUILD)/quoin-server $(BUILD)/tools/directives
	@tests/faults/features_meet.py $(MEET)

# Assertions and the hooks of planted bugs are not branches that a test should take. Simulators run a few seeds
# only: at -O0 with counters, each seed takes several times as long. sim_raft is compiled without planted bugs here.
.PHONY: coverage
COVERAGE := $(BUILD)/coverage/trace.info
LCOV     := lcov --quiet --rc lcov_branch_coverage=1 --rc 'lcov_excl_br_line=ASSERT|UNREACHABLE|_MUTANT' \
                --rc lcov_excl_line=UNREACHABLE
coverage: ## lines and branches that unit, property and simulator tests reach, by folder
	@deps/install coverage
	@find $(BUILD)/coverage -name '*.gcda' -delete 2>/dev/null || true
	@$(BUILD_ALL) BUILD=$(BUILD)/coverage OPT=-O0 CFLAGS="$(CFLAGS) --coverage" covered
	@$(LCOV) --capture --directory $(BUILD)/coverage --output-file $(COVERAGE) 2>/dev/null
	@tests/coverage $(COVERAGE)
	@echo "files of a folder and the lines that no test reached: tests/coverage $(COVERAGE) FOLDER"

.PHONY: covered
covered: $(UNIT) $(BUILD)/sim/sim_node $(BUILD)/sim/sim_raft
	@$(RUN) --timeout 1200 $(UNIT) "$(BUILD)/sim/sim_node --seeds 1:20" "$(BUILD)/sim/sim_raft --seeds 1:300" || \
	    echo "tests failed, so the figures below are too low"

# libFuzzer needs clang; each target works on its own corpus, which grows in $(BUILD)/corpus.
.PHONY: fuzz
FUZZ_SECONDS ?= 60
fuzz: ## each fuzz target for FUZZ_SECONDS=n under libFuzzer
	@$(MAKE) --no-print-directory CC=clang BUILD=$(BUILD)/libfuzzer MALLOC= OPT=-O1 \
	    SANITIZE="$(ASAN) -fsanitize=fuzzer-no-link" fuzzed

FUZZED := $(patsubst tests/fuzz/%.c,$(BUILD)/fuzzed/%,$(wildcard tests/fuzz/*_fuzz.c))
$(BUILD)/fuzzed/%: tests/fuzz/%.c $(TESTLIB_OBJ) $(LIB) Makefile
	@mkdir -p $(@D)
	$(CC) $(CFLAGS_ALL) -fsanitize=fuzzer $< $(TESTLIB_OBJ) $(LIB) -o $@ -lcmocka $(LIBS)

.PHONY: fuzzed
fuzzed: $(FUZZED)
	@failed=0; for target in $(FUZZED); do \
	    name=$$(basename $$target); corpus=$(BUILD)/corpus/$$name; mkdir -p $$corpus; \
	    echo "== $$name"; \
	    $$target -max_total_time=$(FUZZ_SECONDS) -print_final_stats=1 -artifact_prefix=fuzz-failed-$$name- \
	        $$corpus $$(ls -d tests/fuzz/corpus/$$name 2>/dev/null) >$$corpus.log 2>&1 || failed=1; \
	    tail -n 8 $$corpus.log; \
	done; exit $$failed

.PHONY: bench
bench: deps-bench $(SERVER) $(BENCH) ## throughput, latency and memory, compared with Redis, Valkey and etcd
	@utils/bench

# --- The rest --------------------------------------------------------------------------------

.PHONY: format
format: ## lay the sources out with clang-format
	@clang-format -i $(wildcard src/*/*.[ch] src/*/*/*.[ch] tests/*/*.[ch] tests/*/*/*.[ch] utils/*/*.[ch]) $(OR_NAME)

.PHONY: clean
clean: ## remove what was built
	rm -rf $(BUILD) $(SERVER) $(INSPECT)

.PHONY: help
help: ## this list
	@sed -n 's/^\([a-z-]*\):.*## \(.*\)/\1|\2/p' Makefile | awk -F '|' '{ printf "  make %-11s %s\n", $$1, $$2 }'
