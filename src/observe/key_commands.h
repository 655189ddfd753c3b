/* The replies of OBSERVE HOTKEYS, BIGKEYS and SLOTS (FORMAT.md). Each call renews the lease of the
 * component that collects its data. */
#pragma once

#include <stdint.h>

struct call;

void observe_hotkeys_command(struct call *c);
void observe_bigkeys_command(struct call *c);
void observe_reply_slots(struct call *c, uint64_t since_ms);
