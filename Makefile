# Quoin: a Redis-protocol datastore that does not lose acknowledged writes. `make help` lists the targets.
#
# This file builds the server, and defines the macros for objects and programs. tests/tests.mk builds and
# runs the tests, and utils/utils.mk the utilities. V=1 prints whole commands.

ifeq ($(origin CC),default)
CC      := gcc
endif
BUILD   ?= build
# On x86, gcc clears and copies structs of more than about 100 bytes with `rep stos` and `rep movs`. These
# take longer to start than memset and memcpy take in all, and each request clears several such structs.
NO_REP  := $(shell $(CC) -Werror -mstringop-strategy=libcall -E - </dev/null >/dev/null 2>&1 && echo -mstringop-strategy=libcall)
OPT     ?= -O2 $(NO_REP)
MALLOC  ?= -ljemalloc
HTTP_PORT ?= 6390
SQS_PORT ?= 9324
WARN    := -Wall -Wextra -Wpedantic -Wshadow -Wconversion -Wstrict-prototypes -Wvla -Wswitch-enum -Werror
CFLAGS_ALL := -std=c11 -D_GNU_SOURCE -Isrc -Itests/lib -g $(OPT) $(WARN) -fno-omit-frame-pointer -pthread $(SANITIZE) $(CFLAGS)
# Lua is linked statically, so that lua_wrappers.c and table_growth.c can replace some of its functions.
LUA     := -l:liblua5.1.a -Wl,--wrap=luaS_newlstr,--wrap=lua_rawgeti,--wrap=lua_next \
           -Wl,--wrap=luaL_checknumber,--wrap=luaL_checkinteger \
           -Wl,--wrap=luaH_set,--wrap=luaH_setnum,--wrap=luaH_resizearray
LIBS    := -lleveldb -lxxhash -lzstd -ljson-c -lssl -lcrypto $(LUA) $(MALLOC) -lm -pthread

SRC     := $(filter-out src/node/main.c,$(wildcard src/*/*.c src/*/*/*.c))
SERVER  := src/quoin-server
ADMIN   := utils/quoin-admin

# All processors are used unless -j is given. Several goals, as in `make clean all`, keep their order.
CPUS    := $(shell nproc 2>/dev/null || echo 1)
ifeq ($(MAKELEVEL)$(word 2,$(MAKECMDGOALS))$(filter -j%,$(MAKEFLAGS)),0)
MAKEFLAGS += -j$(CPUS)
endif
MAKEFLAGS += --no-builtin-rules --no-print-directory
.DELETE_ON_ERROR:

.PHONY: all run clean help deps-build .FORCE
all: $(SERVER) $(ADMIN) ## build src/quoin-server and utils/quoin-admin

run: deps-build ## build and start a server on port 6379 with its data in ./data
	@$(MAKE) -s $(SERVER) $(ADMIN)
	@echo "quoin-server on 127.0.0.1:6379, data in ./data; connect with: redis-cli -p 6379 (Ctrl-C stops)"
	@[ $(HTTP_PORT) = 0 ] || echo "its web page: http://127.0.0.1:$(HTTP_PORT)/ (another port: make run HTTP_PORT=N; 0: none)"
	@[ $(SQS_PORT) = 0 ] || echo "its queues: aws --endpoint-url http://127.0.0.1:$(SQS_PORT) --region us-east-1 --no-sign-request sqs list-queues (SQS_PORT=N; 0: none)"
	@exec $(SERVER) conf/quoin.conf --http-port $(HTTP_PORT) --sqs-port $(SQS_PORT)

clean: ## remove what was built
	rm -rf $(BUILD) $(SERVER) $(ADMIN)

help: ## this list
	@sed -n 's/^\([a-z-]*\):.*## \(.*\)/\1|\2/p' Makefile tests/tests.mk utils/utils.mk | \
	    awk -F '|' '{ printf "  make %-12s %s\n", $$1, $$2 }'

deps-build: ## install the packages that a build needs (deps/packages.txt)
	@deps/install build

# --- Macros ------------------------------------------------------------------------------------

# $(call show,WORD PATH)COMMAND prints these two words instead of the command.
show = $(if $(filter 1,$(V)),,@echo "  $1"; )

# $(call objects,SOURCES[,VARIANT]): their object files, in the plain build or in a variant (tests/tests.mk).
objects = $(patsubst %.c,$(BUILD)/$(if $2,$2/)%.o,$1)

# $(call record,FILE,TEXT): a file that is rewritten only when the text changes. Each target depends on a
# record of its flags and inputs, so an edit of a makefile rebuilds only the targets that it affects.
record = $(eval $(call record_rule,$1,$(strip $2)))$1
is_same = $(and $(findstring $1,$2),$(findstring $2,$1))
define record_rule
$1: $(if $(call is_same,$(strip $(file <$1)),$2),,.FORCE)
	@mkdir -p $$(@D) && printf '%s\n' '$(subst ','\'',$2)' >$$@
endef

# $(call compile,DIRECTORY,FLAGS): DIRECTORY/x.o is compiled from x.c, with these further flags.
compile = $(eval $(call compile_rule,$1,$2))
define compile_rule
$1/%.o: %.c $(call record,$1/flags,$(CC) $(CFLAGS_ALL) $2) | $(BUILD)/packages-build
	@mkdir -p $$(@D)
	$$(call show,CC $$<$(if $2, ($(notdir $1))))$$(CC) $$(CFLAGS_ALL) $2 -MMD -MP -c $$< -o $$@
endef

# $(call library,FILE,OBJECTS) and $(call program,FILE,OBJECTS,LINK FLAGS) define a rule and return FILE.
library = $(eval $(call library_rule,$1,$(strip $2)))$1
define library_rule
$1: $2 $(call record,$1.inputs,$2)
	$$(call show,AR $1)rm -f $1 && $$(AR) rcs $1 $2
endef

program = $(eval $(call program_rule,$1,$(strip $2),$(strip $3)))$1
define program_rule
$1: $2 $(call record,$1.inputs,$2 $3 $(LDFLAGS))
	$$(call show,LD $1)$$(CC) $$(CFLAGS_ALL) $2 -o $1 $3 $$(LDFLAGS)
endef

# --- The server --------------------------------------------------------------------------------

$(call compile,$(BUILD))

# Debian has llhttp only as sources. Without its strict mode, a lone CR would end a header.
LLHTTP       := $(if $(wildcard /usr/share/llhttp/llhttp.c),,/usr/local/src/quoin)/usr/share/llhttp
LLHTTP_FLAGS := -DLLHTTP_STRICT_MODE=1 -isystem $(LLHTTP)/../include
LLHTTP_SRC   := $(addprefix $(LLHTTP)/,llhttp.c api.c http.c)
%/src/http/parser.o: private CFLAGS_ALL += $(LLHTTP_FLAGS)
$(BUILD)/llhttp/%.o: $(LLHTTP)/%.c $(call record,$(BUILD)/llhttp/flags,$(CC) $(CFLAGS_ALL) $(LLHTTP_FLAGS))
	$(call show,CC $<)$(CC) $(CFLAGS_ALL) -w $(LLHTTP_FLAGS) -isystem $(LLHTTP)/../include/llhttp -c $< -o $@

# The files of the web page are compiled in (src/web/files.h).
DYGRAPHS := $(addprefix /usr/share/javascript/dygraphs/,dygraph.min.js dygraph.css)
PAGE     := $(sort $(wildcard src/web/page/*.*)) $(DYGRAPHS)
$(BUILD)/page/files.o: src/web/embed.sh src/web/files.h $(PAGE) $(call record,$(BUILD)/page/inputs,$(CC) $(PAGE))
	$(call show,CC src/web/page)sh $< $(PAGE) >$(@:.o=.c) && $(CC) -Isrc -c $(@:.o=.c) -o $@

# If one of these files is missing, its package is named.
$(LLHTTP_SRC) $(DYGRAPHS):
	@deps/install --dry-run build && echo "$@ is missing" >&2; exit 1

# Each program with all of SRC also needs these objects.
EMBEDDED := $(LLHTTP_SRC:$(LLHTTP)/%.c=$(BUILD)/llhttp/%.o) $(BUILD)/page/files.o
$(EMBEDDED): | $(BUILD)/packages-build
LIB := $(call library,$(BUILD)/libquoin.a,$(call objects,$(SRC)) $(EMBEDDED))
$(SERVER): $(call program,$(BUILD)/quoin-server,$(call objects,src/node/main.c) $(LIB),$(LIBS))

# By rename, since a program that runs from the old file keeps it busy.
$(SERVER) $(ADMIN):
	$(call show,CP $@)cp $< $@.new && mv $@.new $@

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

include utils/utils.mk tests/tests.mk

# The headers that each object was compiled from.
DEPENDENCIES := $(patsubst %.c,%.d,$(filter %.c,$(C_FILES)))
-include $(wildcard $(foreach folder,$(BUILD) $(VARIANTS:%=$(BUILD)/%),$(DEPENDENCIES:%=$(folder)/%)))
