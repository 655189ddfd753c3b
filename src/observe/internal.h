/* The state of the component. It is the context of all subcommands of OBSERVE. */
#pragma once

#include "admin/cluster/cluster_state.h"

struct observe {
    struct cluster_state cluster;
    const struct metrics *metrics;
};
