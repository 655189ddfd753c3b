# The utilities, and targets that are neither the build nor a test. The macros are in the Makefile.

C_FILES := $(wildcard $(foreach folder,src tests utils,$(folder)/*/*.[ch] $(folder)/*/*/*.[ch]) tests/unit/*/*/*.c)

ADMIN_OBJ := $(call objects,$(wildcard utils/admin/*.c utils/admin/*/*.c))
ADMIN_LIBS := $(foreach module,$(ADMIN_MODULES),$(call libs,$(module)))
$(ADMIN): $(call program,$(BUILD)/quoin-admin,$(ADMIN_OBJ) $(LIB),$(ADMIN_LIBS) $(LIBS))

# Clients of utils/bench.
HIREDIS   := $(call libs,hiredis)
BENCH_SRC := $(wildcard utils/benchlib/*.c)
BENCH := $(foreach source,$(BENCH_SRC),$(call program,$(source:utils/benchlib/%.c=$(BUILD)/bench/%),\
             $(call objects,$(source)) $(LIB),$(HIREDIS) $(LIBS)))
$(call objects,$(BENCH_SRC)): | $(BUILD)/packages-test

.PHONY: bench deps-bench format reference
bench: deps-bench ## throughput, latency and memory, compared with Redis, Valkey and etcd
	@$(MAKE) -s $(SERVER) $(ADMIN) $(BENCH)
	@MAKEFLAGS= utils/bench --chart utils/speed.svg

deps-bench: ## install the packages that `make bench` needs; it does without those that are not available
	@deps/install bench || true

format: ## lay the sources out with clang-format
	@clang-format -i $(C_FILES)

reference: $(BUILD)/quoin-server ## generate conf/guide/commands.md from the command table and the differences
	@QUOIN_SERVER=$< utils/command-reference >$(BUILD)/commands.md && mv $(BUILD)/commands.md conf/guide/commands.md

# --- The server of the package: optimised at link time, with a profile -------------------------

# Both builds use the same folder, because gcc looks for the profile beside the object. Without partial training, it would
# optimise for size all code that the training has not run.
RELEASE     ?= $(BUILD)/release/quoin-server
in_release   = MAKEFLAGS= $(MAKE) -j$(CPUS) --no-print-directory BUILD=$(BUILD)/release AR=gcc-ar OPT="$(OPT) $1" $(BUILD)/release/quoin-server
PROFILE_USE := -flto=auto -fprofile-use -fprofile-partial-training -fprofile-correction -Wno-missing-profile

.PHONY: release
release: ## build/release/quoin-server, which is faster; needs gcc, and takes about three builds
	@deps/install --dry-run release
	@rm -rf $(BUILD)/release
	@$(call in_release,-fprofile-generate)
	$(call show,TRAIN $(RELEASE))QUOIN_SERVER=$(RELEASE) utils/package/train
	@$(call in_release,$(PROFILE_USE))

# --- Installing (conf/guide/installing.md) -----------------------------------------------------

PREFIX     ?= /usr/local
SYSCONFDIR ?= $(if $(filter /usr /usr/local,$(PREFIX:%/=%)),,$(PREFIX))/etc
VERSION    := $(shell sed -n 's/^.define QUOIN_VERSION "\([^"]*\)".*/\1/p' src/base/codec/redis_version.h 2>/dev/null)
DEB        ?= $(BUILD)/quoin_$(VERSION)-1_$(shell dpkg --print-architecture).deb
PROGRAMS   := VERSION=$(VERSION) SERVER=$(SERVER) ADMIN=$(ADMIN)
INSTALL    := $(PROGRAMS) PREFIX="$(PREFIX)" SYSCONFDIR="$(SYSCONFDIR)" DESTDIR="$(DESTDIR)" utils/package/install
COMPILED_IN := liblua5.1-0-dev $(if $(LLHTTP_SRC),node-llhttp) $(if $(filter /usr/share/%,$(CHARTS)),libjs-dygraphs)

.PHONY: install uninstall deb lintian
install: all ## install programs, manuals and the service in PREFIX=/usr/local and /etc, below DESTDIR
	$(call show,INSTALL $(DESTDIR)$(PREFIX))$(INSTALL)

uninstall: ## remove them again, but keep the configuration and the data
	$(call show,UNINSTALL $(DESTDIR)$(PREFIX))$(INSTALL) --remove

deb: all release ## pack the same files, with the server of `make release`, as a Debian package in build/
	@deps/install --dry-run deb
	$(call show,DEB $(DEB))$(PROGRAMS) SERVER=$(RELEASE) COMPILED_IN="$(COMPILED_IN)" utils/package/deb "$(DEB)"

lintian: deb ## check this package with lintian
	@deps/install lintian
	lintian --fail-on error --tag-display-limit 0 "$(DEB)"
