/* The replies of OBSERVE HOTKEYS, BIGKEYS, SLOTS, CONFLICTS and KEYSHARD (FORMAT.md). The first
 * three renew the lease of the component that collects their data. */
#pragma once

#include <stdint.h>

struct call;

void observe_hotkeys_command(struct call *c);
void observe_conflicts_command(struct call *c);
void observe_keyshard_command(struct call *c);
void observe_bigkeys_command(struct call *c);
void observe_reply_slots(struct call *c, uint64_t since_ms);
