/* Parses the requests of clients ahead of their execution, and fetches their keys from memory.
 *
 * With many keys, the object of a key is rarely in the processor's cache. Reading it takes about as
 * long as executing a small command. So the server first parses several requests, of one client or
 * of several clients, and asks the processor to fetch their keys. These reads overlap. They have no
 * effect on the result: when a request is executed, it looks up its key as usual. */
#pragma once

#include "server/resp/input.h"

struct session;
struct list;

/* Parses the next requests of the client, looks up their commands, and fetches their keys. Returns
 * INPUT_OK if the client has a complete request. REQUIRES: no request of the client is being
 * executed. */
MUST_USE enum input_err parse_requests_of_client(struct session *session);

/* Looks up the command of the current request again: once_unwrap_request has removed the arguments
 * of ONCE. */
void parse_find_inner_command(struct session *session);

/* Does the same as parse_requests_of_client for the first clients of the list, which are linked by
 * run_link. Returns the number of these clients, at least 1. Errors are reported when the requests
 * are executed. REQUIRES: the list is not empty. */
size_t parse_requests_of_clients(struct list *clients);
