/* Digests of data for DEBUG DIGEST, with which tests compare data sets. Equal data has equal
 * digests, whatever its encoding and the order of its elements. The digests differ from those of
 * Redis. */
#pragma once

#include "data/keyspace/object.h"

/* The digest of a data set. If the data set is empty, all fields are 0. */
struct digest {
    uint64_t lanes[3];
};

enum { DIGEST_TEXT_SIZE = 41 };

/* Returns the digest of a value. The digest also depends on whether the key expires. */
struct digest digest_of_value(const struct object *object);
void digest_add_key(struct digest *sum, int database, struct bytes key,
                    const struct object *object);
/* Writes 40 hexadecimal digits and a NUL byte. router/slots/gather.c adds such texts up. */
void digest_format(const struct digest *digest, char text[static DIGEST_TEXT_SIZE]);
