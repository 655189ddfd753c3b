# Builds and runs the tests (tests/README.md). The macros are in the Makefile.

# --- Variants of the build ---------------------------------------------------------------------
#
# FLAGS: some sources are compiled once more with these further flags, into $(BUILD)/VARIANT.
# SETTINGS: everything is built once more in $(BUILD)/VARIANT, by $(MAKE) $(call whole,VARIANT) TARGET.

ASAN := -fsanitize=address,undefined -fno-sanitize-recover=all

# Reports each durable step to the test (base/util/steps.h), and has the hooks of planted bugs.
FLAGS.steps           := -DDURABLE_STEPS -DNODE_MUTANTS -DFORWARD_MUTANTS
# Counts its work instead of measuring time (tests/counting/steps.c).
FLAGS.counting        := -O1 -w -fsanitize-coverage=trace-pc
# The planted bugs of each simulator. A struct of raft/core/ has another layout with them.
FLAGS.mutants         := -DRAFT_MUTANTS
FLAGS.forward-mutants := -DFORWARD_MUTANTS
FLAGS.node-mutants    := -DNODE_MUTANTS
# The next release: changed copies of two headers come first (tests/lib/rolling.py).
FLAGS.next            := -iquote $(BUILD)/next/include
FLAGS.next-steps      := $(FLAGS.next) $(FLAGS.steps)
FLAGS.preload         := -fPIC
# The code of the unit tests themselves runs for a shorter time than the optimiser needs to compile it.
FLAGS.unit            := $(if $(filter -O1 -O2,$(OPT)),-Og)
SETTINGS.asan         := OPT=-O1 MALLOC= SANITIZE="$(ASAN)"
SETTINGS.tsan         := OPT=-O1 MALLOC= SANITIZE=-fsanitize=thread
SETTINGS.libfuzzer    := OPT=-O1 MALLOC= CC=clang SANITIZE="$(ASAN) -fsanitize=fuzzer-no-link"
SETTINGS.coverage     := OPT=-O0 CFLAGS="$(CFLAGS) --coverage"

VARIANTS := $(patsubst FLAGS.%,%,$(filter FLAGS.%,$(.VARIABLES)))
$(foreach variant,$(VARIANTS),$(call compile,$(BUILD)/$(variant),$(FLAGS.$(variant))))
whole = $(if $1,BUILD=$(BUILD)/$1 $(SETTINGS.$1))

# --- Programs ----------------------------------------------------------------------------------

# About 200 programs are linked, and gold needs half of the time of the default linker. mold 1.10 is
# faster still, but makes programs that do not load if all their thread-local data are zero.
LINKER    := $(if $(filter gcc,$(CC)),$(if $(shell command -v ld.gold),-fuse-ld=gold))
TEST_LIBS := $(LINKER) $(call libs,cmocka) $(LIBS)
wrap       = $(addprefix -Xlinker --wrap=,$1)

# $(call programs,FOLDER,SOURCES,VARIANT,OBJECTS,LINK FLAGS): $(BUILD)/FOLDER/x for each source x.c with a main().
programs = $(foreach source,$2,$(call program,$(BUILD)/$1/$(basename $(notdir $(source))),\
               $(call objects,$(source),$3) $4,$5))

TESTLIB_SRC := $(wildcard tests/lib/*.c)
TESTLIB     := $(call objects,$(TESTLIB_SRC)) $(LIB)
PAST_SRC    := $(wildcard tests/sim/past/*.c)
SIM_SRC     := $(filter-out $(PAST_SRC),$(wildcard tests/sim/*/*.c))
FUZZ_SRC    := $(wildcard tests/fuzz/*_fuzz.c)
STEPS_SRC   := $(patsubst %,tests/faults/%.c,crash_matrix_test encrypted_disk_test wal_bound_test log_turn_test durable_trace)
# The sources with hooks. Their objects are linked before the library, and so replace those in it.
STEPS_HOOKS := $(shell grep -lE '"(base/util/steps|base/util/mutants|router/forward/mutants)\.h"' $(SRC))
STEPS_OBJ   := $(call objects,$(STEPS_HOOKS),steps)

# The next release also knows the next cluster version. Only the sources that name a version are compiled again.
NEXT_HEADERS := $(patsubst %,$(BUILD)/next/include/base/%.h,util/version codec/redis_version)
$(NEXT_HEADERS): $(BUILD)/next/include/%: src/%
	@mkdir -p $(@D)
	@sed -e 's/VERSION_NEWEST = \w*/& + 1/' -e 's/QUOIN_VERSION "[^"]*/&-next/' $< >$@
NEXT_SRC := $(shell grep -lE 'VERSION_NEWEST|QUOIN_VERSION' $(SRC))
NEXT_OBJ := $(call objects,$(NEXT_SRC),next)
NEXT     := $(call program,$(BUILD)/next/quoin-server,$(call objects,src/node/main.c) $(NEXT_OBJ) $(LIB),$(LINKER) $(LIBS)) \
            $(call program,$(BUILD)/next/quoin-admin,$(ADMIN_OBJ) $(NEXT_OBJ) $(LIB),$(LINKER) $(ADMIN_LIBS) $(LIBS))
# The crash matrix runs the next release, so that it also passes the durable step of an upgrade.
NEXT_STEPS_OBJ := $(call objects,$(NEXT_SRC),next-steps) $(call objects,$(filter-out $(NEXT_SRC),$(STEPS_HOOKS)),steps)
$(NEXT_OBJ) $(call objects,$(NEXT_SRC),next-steps): $(NEXT_HEADERS)

# A fuzzer may use Lua without the engine. The linker must still take the replaced functions of Lua.
FUZZ_LIBS := -u __wrap_luaS_newlstr -u __wrap_luaH_set $(TEST_LIBS)

UNIT    := $(call programs,unit,$(filter tests/unit/%_test.c,$(C_FILES)),unit,$(TESTLIB),$(TEST_LIBS))
FUZZ    := $(call programs,fuzz,$(FUZZ_SRC),,$(call objects,tests/fuzz/driver.c) $(TESTLIB),$(FUZZ_LIBS))
# The sanitizers of the file in C++ need a runtime that clang does not link to a program in C.
FUZZED  := $(call programs,fuzzed,$(FUZZ_SRC),,$(TESTLIB),-fsanitize=fuzzer -fsanitize-link-c++-runtime $(FUZZ_LIBS))
TOOLS   := $(call programs,tools,$(wildcard tests/tools/*.c),,$(LIB),$(HIREDIS) $(LIBS))
# Libraries that tests put in front of the C library of a server.
PRELOAD := $(foreach source,$(wildcard tests/preload/*.c),\
               $(call program,$(source:tests/%.c=$(BUILD)/%.so),$(call objects,$(source),preload),-shared -ldl))

# Programs that put themselves between LevelDB and the system: their own write(2) comes first.
TRAPS   := $(call programs,faults,$(filter-out $(STEPS_SRC),$(wildcard tests/faults/*_test.c)),,$(TESTLIB),\
               -rdynamic $(TEST_LIBS) -ldl)
STEPS   := $(call programs,faults,$(STEPS_SRC),steps,$(call objects,$(wildcard tests/faults/steps/*.c),steps) \
               $(filter-out %/main.o,$(ADMIN_OBJ)) $(NEXT_STEPS_OBJ) $(TESTLIB),$(ADMIN_LIBS) $(TEST_LIBS))

# A program that records the calls of these functions. The linker redirects those between two source files.
FORWARD_TRACE_CALLS := origin_new origin_send origin_receive origin_forget_client origin_set_leader \
                       origin_handle_link origin_end_request origin_give_up_request origin_apply_entry \
                       origin_store_result forward_server_new forward_server_set_leadership forward_server_receive \
                       forward_server_next_work forward_server_finish_request transport_send effects_record \
                       outcome_record_effect origin_handle_dropped_requests forward_server_welcome_origins \
                       gate_record_applied_term open_entry_propose
cluster_trace  = $(call programs,faults,tests/faults/$1.c,steps,$(call objects,tests/faults/trace/events.c,steps) \
                     $(call objects,$(SIM_SRC)) $(STEPS_OBJ) $(TESTLIB),$(call wrap,$2) $(TEST_LIBS))
FORWARD_TRACE := $(call cluster_trace,forward_trace,$(FORWARD_TRACE_CALLS))
TXN_TRACE_CALLS := node_turn node_close txn_wire_send participants_commit
TXN_TRACE     := $(call cluster_trace,txn_trace,$(TXN_TRACE_CALLS))

COUNTING_CALLS := node_open $(shell sed -n 's/^COUNTED[A-Z_]*.\([a-z_]*\),.*/\1/p' tests/counting/steps.c)
COUNTING := $(call program,$(BUILD)/counting/quoin-server,$(call objects,$(SRC) src/node/main.c,counting) \
                $(call objects,tests/counting/steps.c) $(EMBEDDED),$(call wrap,$(COUNTING_CALLS)) $(LIBS))

# A simulator is one file with main(); its parts are in a folder beside it.
# $(call with_mutants,SIMULATOR,VARIANT,SOURCES[,OBJECTS]) builds it with its planted bugs from only these files.
with_mutants = $(call programs,$2/sim,tests/sim/$1.c,$2,$(call library,$(BUILD)/$2/parts.a,$(call objects,$3,$2) $4),\
                   $(TEST_LIBS))
NODE_SRC    := $(SIM_SRC) $(PAST_SRC) $(patsubst %,utils/admin/%.c,client url backup/copy backup/source)
# See tests/sim/past/import_thread.h.
SIM_NODE_CALLS := upstream_open worker_new worker_free mailbox_wait clock_boot_us dial_begin
NODE_LIBS   := $(call wrap,$(SIM_NODE_CALLS)) $(TEST_LIBS)
SIM_PLAIN   := $(call programs,sim,tests/sim/sim_node.c,,$(call objects,$(NODE_SRC)) $(TESTLIB),$(NODE_LIBS))
SIM_RAFT    := $(call with_mutants,sim_raft,mutants,$(wildcard src/base/util/*.c src/raft/core/*.c tests/lib/raft_net*.c))
SIM_FORWARD := $(call with_mutants,sim_forward,forward-mutants,\
                   $(wildcard $(patsubst %,src/%/*.c,base/util base/codec base/resp raft/rpc router/forward) \
                              tests/sim/relay/*.c))
# Only the sources with planted bugs are compiled again. Their objects replace those in the library.
NODE_HOOKS  := $(shell grep -lE '"(base/util/mutants|data/keyspace/cache_held)\.h"' $(SRC) $(NODE_SRC))
SIM_NODE    := $(call programs,node-mutants/sim,tests/sim/sim_node.c,node-mutants,$(call objects,$(NODE_HOOKS),node-mutants) \
                   $(call objects,$(filter-out $(NODE_HOOKS),$(NODE_SRC))) $(TESTLIB),$(NODE_LIBS))
SIM         := $(SIM_RAFT) $(SIM_FORWARD) $(SIM_PLAIN)

# Each source of the tests, in the variant that it is written for.
TEST_SRC := $(filter tests/%.c,$(C_FILES))
IN_STEPS := $(STEPS_SRC) $(wildcard tests/faults/*_trace.c) tests/faults/steps/% tests/faults/trace/%
TEST_OBJ := $(call objects,$(filter-out $(IN_STEPS) tests/unit/% tests/preload/%,$(TEST_SRC))) \
            $(call objects,$(filter $(IN_STEPS),$(TEST_SRC)),steps) \
            $(call objects,$(filter tests/unit/%,$(TEST_SRC)),unit)
$(filter-out %/counting/steps.o,$(TEST_OBJ)) $(call objects,$(TEST_SRC),mutants) \
    $(call objects,$(TEST_SRC),forward-mutants) $(call objects,$(TEST_SRC),node-mutants): | $(BUILD)/packages-test

.PHONY: objects programs programs-first programs-full programs-soak
objects: $(call objects,$(filter src/%.c src/%.cc utils/%.c,$(C_FILES))) $(TEST_OBJ) ## compile everything, and link nothing

# What each tier runs. The clients of the benchmark are only compiled.
SERVERS := $(BUILD)/quoin-server $(BUILD)/quoin-admin $(TOOLS)
programs-first: all $(SERVERS) $(NEXT) $(PRELOAD) $(UNIT) $(SIM) $(TRAPS) $(filter-out %_trace,$(STEPS))
programs-full: programs-first $(FUZZ) $(COUNTING) $(SIM_NODE) $(STEPS) $(FORWARD_TRACE) $(TXN_TRACE) $(BENCH)

# $(call in_variant,VARIANT,PROGRAMS) builds these programs in a whole variant.
in_variant = $(MAKE) -s WERROR=1 $(call whole,$1) $(2:$(BUILD)/%=$(BUILD)/$(if $1,$1/)%)

# For pytest, if it is started by hand: NAMES are paths below $(BUILD).
programs:
	+@$(call in_variant,$(VARIANT),$(NAMES:%=$(BUILD)/%))

# --- The tiers ---------------------------------------------------------------------------------

# Many tests wait for a part of their time, so there are more workers than processors.
JOBS    ?= $(shell echo $$((2 * $(CPUS))))
MINUTES ?= 60
# The distribution's Python has the packages of deps/packages.txt.
PYTHON  ?= $(firstword $(wildcard /usr/bin/python3) python3)
PYTEST  := $(PYTHON) -m pytest -q
export QUOIN_BUILD := $(BUILD)

.PHONY: test test-full soak tidy deps-test deps-full
deps-test deps-full: deps-%:
	@deps/install $*

# The packages that the compiler does not need are installed while it works.
test: ## every feature once, within ten minutes; ends with "N passed, N failed"
	@deps/install headers
	@utils/run build "the tests" $(MAKE) WERROR=1 deps-test programs-first
	@$(PYTEST) -n $(JOBS) --tier first $(ARGS)

test-full: ## all that `make test` leaves out, within forty minutes
	@deps/install headers
	@utils/run build "the tests" $(MAKE) WERROR=1 deps-full programs-full
	+@utils/run build "with AddressSanitizer" $(call in_variant,asan,$(UNIT))
	@$(PYTEST) -n $(JOBS) --tier full $(ARGS)

soak: ## drawn tests and seeds for MINUTES=60 after the build, also under sanitizers
	@deps/install full
	@utils/run build "the tests" $(MAKE) WERROR=1 programs-full
	+@utils/run build "with AddressSanitizer" $(call in_variant,asan,$(SERVERS) $(UNIT) $(FUZZ) $(SIM))
	+@utils/run build "with ThreadSanitizer" $(call in_variant,tsan,$(SERVERS))
	@$(PYTHON) tests/soak --minutes $(MINUTES) $(ARGS)

tidy: deps-test $(BUILD)/quoin-server ## the house style and the structure, as far as a tool can check them
	@$(PYTEST) --tier first tests/tidy/style_test.py

# --- Other builds ------------------------------------------------------------------------------

.PHONY: coverage fuzz fuzzed

# Assertions and the hooks of planted bugs are not branches that a test should take.
COVERAGE := $(BUILD)/coverage/trace.info
LCOV     := lcov --quiet --rc lcov_branch_coverage=1 --rc 'lcov_excl_br_line=ASSERT|UNREACHABLE|_MUTANT' \
                --rc lcov_excl_line=UNREACHABLE
coverage: ## lines and branches that unit, property and simulator tests reach, by folder
	@deps/install coverage
	@find $(BUILD)/coverage -name '*.gcda' -delete 2>/dev/null || true
	+@$(call in_variant,coverage,$(UNIT) $(SIM))
	@$(PYTEST) -n $(CPUS) --variant coverage --timeout 1200 tests/unit tests/sim -k 'test_unit or laws and not seeds' || \
	    echo "tests failed, so the figures below are too low"
	@$(LCOV) --capture --directory $(BUILD)/coverage --output-file $(COVERAGE) 2>/dev/null
	@tests/coverage $(COVERAGE)
	@echo "files of a folder and the lines that no test reached: tests/coverage $(COVERAGE) FOLDER"

# libFuzzer needs clang; each target works on its own corpus, which grows in $(BUILD)/corpus.
FUZZ_SECONDS ?= 60
fuzz: ## each fuzz target for FUZZ_SECONDS=n under libFuzzer
	@deps/install full
	@$(MAKE) $(call whole,libfuzzer) fuzzed

fuzzed: $(FUZZED)
	@failed=0; for target in $(FUZZED); do \
	    name=$$(basename $$target); corpus=$(BUILD)/corpus/$$name; mkdir -p $$corpus; \
	    echo "== $$name"; \
	    $$target -max_total_time=$(FUZZ_SECONDS) -print_final_stats=1 -artifact_prefix=fuzz-failed-$$name- \
	        $$corpus $$(ls -d tests/fuzz/corpus/$$name 2>/dev/null) >$$corpus.log 2>&1 || failed=1; \
	    tail -n 8 $$corpus.log; \
	done; exit $$failed
