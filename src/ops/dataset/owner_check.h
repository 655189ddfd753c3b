/* Checks that each *owned* key of a service has exactly one owner, and that each owner has all its
 * keys with their sizes (struct service_keys). The keys may come in any order:
 *
 *   owner_check_add (all keys) --> owner_check_begin_search --> the same again --> the fault */
#pragma once

#include "base/util/bytes.h"

enum { OWNER_CHECK_KEY_SIZE_MAX = 64 };

struct owner_check;

struct owner_check *owner_check_new(int keyspace);
void owner_check_free(struct owner_check *check);

void owner_check_add(struct owner_check *check, struct bytes key, struct bytes string);

/* Returns false if the keys agree. Otherwise the caller adds all of them again, and the check keeps
 * about one in 4,096 owned keys in memory. */
bool owner_check_begin_search(struct owner_check *check);

struct owner_fault {
    bool is_of_owner; /* An owned key is missing, shared, or has another size. Else: no owner. */
    struct bytes key; /* its first OWNER_CHECK_KEY_SIZE_MAX bytes; valid until owner_check_free */
};

/* REQUIRES: the search has got the same keys as the first pass. */
struct owner_fault owner_check_find_fault(const struct owner_check *check);
