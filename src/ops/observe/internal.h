/* The state of the component. It is the context of all subcommands of OBSERVE. */
#pragma once

#include "ops/cluster/cluster_state.h"
#include "ops/observe/big_key_survey.h"
#include "ops/observe/finding_metrics.h"
#include "raft/rpc/queries.h"

/* The first byte of a question to another node. The numbers are part of the format. */
enum question_kind { QUESTION_INFO = 0, QUESTION_COMMAND = 1, QUESTION_BIG_KEYS = 2 };

struct observe {
    struct cluster_state cluster;
    const struct metrics *metrics;
    struct requests *requests;
    const struct sessions *sessions;
    uint64_t started_ms; /* the Unix time at which the process has started */
    struct events *events;
    struct history *history;
    struct queries queries;
    struct finding_metrics finding_metrics;
    struct big_key_survey big_keys;
};
