/* The subcommands of DEBUG that use keys or plant faults. The command table and all other
 * subcommands are in debug_commands.c. */
#pragma once

struct call;

void debug_object(struct call *c);
void debug_reload(struct call *c);
void debug_digest(struct call *c);
void debug_digest_value(struct call *c);
void debug_populate(struct call *c);
void debug_fault(struct call *c);
