/* Generates random commands on values of all types, for tests that compare the results with a
 * model. The commands use few keys and few names, so most of them find something to change. The
 * lengths of names and values cover all encodings in memory and in rows. */
#pragma once

#include "base/util/buf.h"
#include "base/util/prng.h"

enum {
    RANDOM_WORDS_MAX = 400,
    RANDOM_KEYS = 17,
    RANDOM_KEYS_IN_ONE_MAX = 16,
};

/* An all-zero struct is valid. */
struct random_command {
    struct bytes argv[RANDOM_WORDS_MAX]; /* borrowed from `text` */
    int argc;
    int keys[RANDOM_KEYS_IN_ONE_MAX]; /* the numbers of the keys in the arguments */
    int key_count;
    struct buf text;
};

struct bytes random_key(int number); /* the name of a key; number < RANDOM_KEYS */

/* Replaces *command by another random command. Stream ids, expiry times and idle times are close to
 * now_ms. */
void random_command_draw(struct random_command *command, struct prng *prng, int64_t now_ms);
void random_command_free(struct random_command *command);
