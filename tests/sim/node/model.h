/* A model of the two databases of an owner (owner.h), with string keys only. The model executes
 * commands and returns the exact replies that the server must send. It shares no code with the
 * server.
 *
 * The names of keys are fixed and begin with "{tag}part", so a key is represented by the number tag
 * * MODEL_PARTS + part. All keys of a tag are in one slot. The last key of each tag expires soon,
 * so only commands whose reply shows whether it has expired may use it. */
#pragma once

#include "base/util/buf.h"

enum {
    MODEL_DATABASES = 2,
    MODEL_PARTS = 4,
    MODEL_VOLATILE_PART = MODEL_PARTS - 1,
    MODEL_TAGS_MAX = 32,
    MODEL_KEYS_MAX = MODEL_TAGS_MAX * MODEL_PARTS,
    MODEL_KEY_NAME_MAX = 512,
    MODEL_NO_KEY = -1,
};

struct model_key {
    bool is_present;
    int64_t expire_ms; /* 0: none */
    struct buf value;
};

struct model {
    int first_database; /* number on the server; the client uses this database and the next one */
    int database;       /* the selected database: 0 or 1 */
    int key_count;
    struct model_key keys[MODEL_DATABASES][MODEL_KEYS_MAX];
    int watched; /* the watched key in the selected database, or MODEL_NO_KEY */
    bool is_dirty;
};

void model_init(struct model *model, int first_database, int tags);
void model_fini(struct model *model);
void model_copy(struct model *to, const struct model *from); /* REQUIRES: `to` is initialised */

/* Writes the name of a key to `name`, which has MODEL_KEY_NAME_MAX bytes, and returns it. */
struct bytes model_key_name(int key, char *name);
int model_key_of(struct bytes name); /* MODEL_NO_KEY: not the name of a key */

/* Executes a command as of now_ms and appends its reply. */
void model_run(struct model *model, const struct bytes *argv, int argc, int64_t now_ms,
               struct buf *reply);

/* Returns how many keys of the selected database a command names, and writes at most `max` of them
 * to keys[]. Sets *is_all if the command may change other keys as well. */
int model_keys_named(const struct bytes *argv, int argc, int *keys, int max, bool *is_all);

bool model_keys_equal(const struct model_key *a, const struct model_key *b);
void model_key_copy(struct model_key *to, const struct model_key *from);

/* Returns how many keys of the selected database exist at now_ms. */
int64_t model_count_alive(const struct model *model, int64_t now_ms);
