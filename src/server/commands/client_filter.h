/* The filters of CLIENT LIST and CLIENT KILL, as in Valkey 9: TYPE pubsub NOT-USER admin … A client
 * is selected if it matches all filters. A repeated filter replaces the earlier one, except that
 * the lists of ID and of NOT-ID are joined. */
#pragma once

#include "commands/core/call.h"

struct client_filter;

/* Parses the arguments of the command from position 2 on. If they are invalid, writes the error
 * reply and returns NULL. skips_me is the default of SKIPME. The filter borrows the call. */
struct client_filter *client_filter_parse(struct call *c, bool skips_me);

/* Returns the filter of CLIENT KILL address. */
struct client_filter *client_filter_of_address(struct call *c);

void client_filter_free(struct client_filter *filter);

/* Returns whether the argument is the name of a filter. */
bool client_filter_is_name(struct bytes word);

bool client_filter_matches(const struct client_filter *filter, const struct session *session);
