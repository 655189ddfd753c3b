/* The commands that the rules send to participants with TXN_COMMAND_INTERNAL, besides those of
 * excerpt.h and relocation.h.
 *
 * ZRANGESTORE, GEOSEARCHSTORE, GEORADIUS, GEORADIUSBYMEMBER and SORT have an internal form, which
 * uses only the source, and replies the result as a payload (collection_store_result).
 *
 * The internal form of XREADGROUP replies the time of call_retry_after instead of nil. */
#pragma once

/* `store key payload command` stores such a result, with the event and the reply of the command. */
#define STORE_COMMAND "store"

/* `await wait group key ...` blocks, and so leaves a waiter in the queues of the keys. */
#define AWAIT_COMMAND "await"

/* The bytes of the argument `wait`, which are fields of struct call_block. */
enum { AWAIT_TYPE, AWAIT_GROUP, AWAIT_CLAIMS, AWAIT_LEAVES_DATA, AWAIT_SIZE };
