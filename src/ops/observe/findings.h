/* Finds the problems of a cluster in a survey, and what an operator can do about each. This is the
 * only place that judges a cluster: the web page, /ready and quoin-admin status show these
 * findings. */
#pragma once

#include "ops/observe/survey.h"

enum severity {
    SEVERITY_NOTE,     /* a risk that the operator has probably chosen, or a short wait */
    SEVERITY_WARNING,  /* needs an operator, unless it ends by itself */
    SEVERITY_CRITICAL, /* clients get errors */
};

enum {
    FINDING_TEXT_SIZE = 640,
    FINDINGS_BEHIND_MS = 5000, /* a follower that has lacked entries for so long is a problem */
    FINDINGS_CLOCK_MS = 10000, /* so are clocks that differ by so much */
};

struct finding {
    enum severity severity;
    const char *code, *guide;
    uint64_t node; /* 0: the finding concerns the cluster */
    /* The surveying node cannot serve or vote. /ready shows such a problem without a login, so it
     * must name no address, path or key. */
    bool prevents_ready;
    char problem[FINDING_TEXT_SIZE], advice[FINDING_TEXT_SIZE];
};

/* A finding names all shards that it concerns, so the number of findings depends only on the number
 * of members. All zero is valid and empty. */
struct findings {
    struct finding *all; /* the worst first */
    size_t count;
};

struct findings findings_of(const struct survey *survey);
void findings_free(struct findings *findings);
