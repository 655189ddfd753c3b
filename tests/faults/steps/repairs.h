/* The runs for ops/repair/. Only the steps of the repair itself are counted and struck. Each
 * function needs a box of three running machines in which all requests are answered, and stops
 * them. */
#pragma once

#include "box.h"

/* Recovers the directory of the first machine, again after each crash. Afterwards the box has only
 * this machine, until repairs_end_recovery. */
void repairs_recover(struct box *box);
void repairs_end_recovery(struct box *box);

/* Deletes the log of the last machine, and starts it until it has set its files aside. */
void repairs_quarantine(struct box *box);

/* Keeps the plans of a machine from striking, and its steps from counting, until
 * repairs_resume_plans. */
struct held_plans {
    struct plan plan;
    uint32_t counts[DURABLE_STEP_COUNT];
    bool does_something[DURABLE_STEP_COUNT];
};
void repairs_hold_plans(struct machine *machine, struct held_plans *held);
void repairs_resume_plans(struct machine *machine, const struct held_plans *held);
