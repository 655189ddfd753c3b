/* A *step* executes one STEP message in its part. It is a request without a session, which passes
 * through exec/request/ like a transaction of a client:
 *
 *   step_take_locks --> admission --> step_start_run --> (the run sends RESULT) --> step_end
 *
 * The run of a whole part does not end after a step. It is *idle* until the next message, and holds
 * the shard meanwhile. */
#pragma once

#include "exec/state/request.h"
#include "exec/txn/message.h"

struct exec_shard;
struct part;
struct parts;
struct step;

/* Returns how many bytes of changes a part may have, and the error that names this limit. */
uint64_t step_size_max(const struct exec *exec);
const char *step_size_error(const struct exec *exec);

/* ---- for exec/request/; request->step is not NULL ---- */

/* To be called before each admission, so that wait-die decides before the step waits in any queue.
 * Returns false if the request waits or is complete, as *result says. */
MUST_USE bool step_take_locks(struct request *request, enum exec_result *result);

/* Executes the admitted request, or makes it wait until its keys are applied and loaded. */
enum exec_result step_start_run(struct exec_shard *es, struct request *request);

/* Frees the complete request. If it was refused or redirected, its part ends. */
void step_end(struct request *request);

/* Returns the part whose command is running. */
struct part *step_get_part(struct request *request);

/* ---- for the parts; a step may be NULL ---- */

/* Starts the step of the message. Returns false if its commands are malformed (L11). REQUIRES:
 * !step_is_open(part->step). */
MUST_USE bool step_begin(struct part *part, const struct txn_message *message);

bool step_is_open(const struct step *step); /* It has not sent its RESULT yet. */
bool step_has_run(const struct step *step);
bool step_is_idle(const struct step *step);

/* While the run of the step holds its shard, other requests get this error. NULL: they wait. */
void step_set_busy_error(struct step *step, const char *busy_error);

/* If the step is open, sends this RESULT, and makes it execute no further command. */
void step_fail(struct step *step, enum txn_status status, struct bytes payload);

/* Ends an idle run at once, and frees its step. May be called on another fiber. */
void step_end_run(struct step *step);

/* Separates the step from its part. Its request ends by itself. */
void step_abandon(struct step *step);

/* Frees all steps. REQUIRES: none has a part or a run. */
void steps_free(struct parts *parts);
