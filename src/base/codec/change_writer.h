/* Encodes the value of a C row (changes.h). The caller selects a key, begins a command, and adds
 * its arguments one by one. The bytes are valid changes after each call. An all-zero struct is an
 * empty writer. */
#pragma once

#include "base/codec/changes.h"

enum {
    /* A longer command is not extended (change_extend), so a large value becomes several
     * commands. */
    CHANGE_EXTENDED_SIZE_MAX = 1 << 20,
    CHANGE_EXTENDED_COUNT_MAX = 1024, /* arguments */
    /* Beyond this size, each command overwrites the one before it (L12). The result must then be
     * discarded. */
    CHANGES_SIZE_MAX = 1000 << 20,
};

struct change_writer {
    struct buf bytes;
    size_t selected_at; /* size of `bytes` at the last change_writer_select */
    size_t command_at;  /* position of the last command */
    /* The name of the last command if change_extend may continue it; otherwise NULL. */
    const char *extendable;
    struct bytes key;
    uint16_t database;
    /* Bytes of change_add_name since the last select, and their limit; 0: none. */
    uint64_t names_size, names_size_max;
};

void change_writer_fini(struct change_writer *writer);

/* Returns whether the names of the selected key exceed their limit. Each command then replaces
 * those before it, so the caller must discard them. */
static inline bool change_writer_has_too_many_names(const struct change_writer *writer)
{
    return writer->names_size_max != 0 && writer->names_size > writer->names_size_max;
}

/* Sets the database and the key of the next commands. Borrows the key until the next call. */
void change_writer_select(struct change_writer *writer, int database, struct bytes key);

/* change_writer_truncate keeps the first `size` bytes, and change_writer_consume removes them.
 * The commands of the selected key may be continued if none of them is removed. REQUIRES: a command
 * ends there. */
void change_writer_truncate(struct change_writer *writer, size_t size);
void change_writer_consume(struct change_writer *writer, size_t size);

/* Appends the bytes of another writer. REQUIRES: no command was begun since the last select. */
void change_writer_append(struct change_writer *writer, struct bytes commands);

/* Begins a command that has only its name. The caller adds the keys that `kind` requires. */
void change_begin_kind(struct change_writer *writer, enum change_kind kind, const char *name);

/* These functions begin `name key` and `name subcommand key` with the selected key. */
void change_begin(struct change_writer *writer, const char *name);
void change_begin_subcommand(struct change_writer *writer, const char *name,
                             const char *subcommand);

/* Like change_begin, for commands that take any number of elements. If change_extend has begun the
 * last command since the key was selected, and with this name, that command is continued. The name
 * is borrowed. */
void change_extend(struct change_writer *writer, const char *name);

/* These functions add an argument to the last command. change_add_name is for a name that the
 * commands repeat for each element, such as that of a consumer. */
void change_add(struct change_writer *writer, struct bytes argument);
void change_add_name(struct change_writer *writer, struct bytes name);
void change_add_word(struct change_writer *writer, const char *word);
void change_add_int(struct change_writer *writer, int64_t number);
