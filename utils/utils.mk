# The utilities, and targets that are neither the build nor a test. The macros are in the Makefile.

C_FILES := $(wildcard $(foreach folder,src tests utils,$(folder)/*/*.[ch] $(folder)/*/*/*.[ch]))

ADMIN_OBJ := $(call objects,$(wildcard utils/admin/*.c utils/admin/*/*.c))
$(ADMIN): $(call program,$(BUILD)/quoin-admin,$(ADMIN_OBJ) $(LIB),$(LIBS))

# Clients of utils/bench.
BENCH_SRC := $(wildcard utils/benchlib/*.c)
BENCH := $(foreach source,$(BENCH_SRC),$(call program,$(source:utils/benchlib/%.c=$(BUILD)/bench/%),\
             $(call objects,$(source)) $(LIB),-lhiredis $(LIBS)))
$(call objects,$(BENCH_SRC)): | $(BUILD)/packages-bench

.PHONY: bench deps-bench format
bench: deps-bench ## throughput, latency and memory, compared with Redis, Valkey and etcd
	@$(MAKE) -s $(SERVER) $(ADMIN) $(BENCH)
	@MAKEFLAGS= utils/bench

deps-bench: ## install the packages that `make bench` needs; it does without those that are not available
	@deps/install bench || true

format: ## lay the sources out with clang-format
	@clang-format -i $(C_FILES) $(OR_NAME)
