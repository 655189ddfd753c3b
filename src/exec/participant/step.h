/* A *step* executes one STEP message in its participant. It is a request without a session, which
 * passes through exec/request/ like a transaction of a client:
 *
 *   step_take_locks --> admission --> step_start_task --> (the task sends RESULT) --> step_end
 *
 * The task of a whole participant does not end after a step. It is *idle* until the next message,
 * and holds the shard meanwhile. */
#pragma once

#include "exec/state/request.h"
#include "exec/txn/message.h"

struct exec_shard;
struct participant;
struct participants;
struct step;

/* Returns how many bytes of changes a participant may have, and the error that names this limit. */
uint64_t step_size_max(const struct exec *exec);
const char *step_size_error(const struct exec *exec);

/* ---- for exec/request/; request->step is not NULL ---- */

/* To be called before each admission, so that wait-die decides before the step waits in any queue.
 * Returns false if the request waits or is complete, as *result says. */
MUST_USE bool step_take_locks(struct request *request, enum exec_result *result);

/* Executes the admitted request, or makes it wait until its keys are applied and loaded. */
enum exec_result step_start_task(struct exec_shard *es, struct request *request);

/* Frees the complete request. If it was refused or redirected, its participant ends. */
void step_end(struct request *request);

/* Returns the participant whose command is running. */
struct participant *step_get_participant(struct request *request);

/* For a command that is one of very many rounds: those who wait for its locks continue to wait. */
void step_note_progress(struct request *request);

/* ---- for the participants; a step may be NULL ---- */

/* Starts the step of the message. Returns false if its commands are malformed (L11). REQUIRES:
 * !step_is_open(participant->step). */
MUST_USE bool step_begin(struct participant *participant, const struct txn_message *message);

bool step_is_open(const struct step *step); /* It has not sent its RESULT yet. */
bool step_has_task(const struct step *step);
bool step_is_idle(const struct step *step);

/* While the task of the step holds its shard, other requests get this error. NULL: they wait. */
void step_set_busy_error(struct step *step, const char *busy_error);

/* If the step is open, sends this RESULT, and makes it execute no further command. */
void step_fail(struct step *step, enum txn_status status, struct bytes payload);

/* Ends an idle task at once, and frees its step. May be called on another fiber. */
void step_end_task(struct step *step);

/* Separates the step from its participant. Its request ends by itself. */
void step_abandon(struct step *step);

/* Frees all steps. REQUIRES: none has a participant or a task. */
void steps_free(struct participants *participants);
