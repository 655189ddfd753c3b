/* For an exec without a server: sessions that may do everything, and record nothing. */
#pragma once

#include "exec/state/sessions.h"

static inline const char *permit_script_command(struct session *session,
                                                const struct command *command,
                                                const struct command *container,
                                                const struct bytes *argv, int argc,
                                                bool is_question)
{
    (void)session, (void)command, (void)container, (void)argv, (void)argc, (void)is_question;
    return NULL;
}

static inline const char *permit_waiting_request(struct session *session)
{
    (void)session;
    return NULL;
}

static inline bool refuse_nothing(struct session *session, const struct queued *queued,
                                  struct reply *reply)
{
    (void)session, (void)queued, (void)reply;
    return false;
}

static inline bool permit_key(const struct session *session, const struct command *command,
                              struct bytes key, uint32_t key_flags)
{
    (void)session, (void)command, (void)key, (void)key_flags;
    return true;
}

static inline uint64_t digest_no_limits(const struct session *session)
{
    (void)session;
    return 0;
}

static inline struct bytes name_default_user(const struct session *session)
{
    (void)session;
    return BYTES_LITERAL("default");
}

static const struct exec_permissions ALL_PERMISSIONS = {
    permit_script_command, permit_waiting_request, refuse_nothing, permit_key,
    digest_no_limits,      name_default_user};

static inline void ignore_report(enum exec_moment moment, const struct exec_inner *inner)
{
    (void)moment, (void)inner;
}

static inline void connect_free_sessions(struct exec *exec)
{
    exec_connect_sessions(
        exec, (struct exec_sessions){.permissions = &ALL_PERMISSIONS, .report = ignore_report});
}
