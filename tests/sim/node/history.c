#include "history.h"

#include "base/util/mem.h"
#include "linearize.h"

enum {
    MILLION = 1000000,
    STEPS_MAX = 2000000, /* largest number of search steps for one thing */
    NOT_HAPPENED = -1,   /* the `caller` of an operation that was refused */
};

void history_fini(struct history *history)
{
    for (size_t i = 0; i < history->count; i++) {
        for (size_t j = 0; j < history->things[i].count; j++)
            mem_free(history->things[i].ops[j].outcome);
        mem_free(history->things[i].ops);
    }
    mem_free(history->things);
}

size_t history_new_thing(struct history *history, struct prng *prng)
{
    static const size_t PADDINGS[] = {0, 0, 40, 300, 1500};
    if (history->count == history->capacity) {
        history->capacity = history->capacity * 2 + 8;
        history->things =
            mem_realloc(history->things, history->capacity * sizeof(*history->things));
    }
    history->things[history->count] = (struct history_thing){
        .thing = {.number = (int)history->count,
                  .kind = (enum thing_kind)prng_below(prng, THING_KINDS),
                  .padding = PADDINGS[prng_below(prng, COUNT_OF(PADDINGS))]}};
    /* Only pairs have transactions and WATCH, so they are frequent. */
    if (prng_chance(prng, MILLION / 4))
        history->things[history->count].thing.kind = THING_PAIR;
    if (history->has_only_queues)
        history->things[history->count].thing.kind = THING_QUEUE;
    return history->count++;
}

size_t history_call(struct history *history, size_t thing, int caller, const struct act *act)
{
    struct history_thing *t = &history->things[thing];
    if (t->count == t->capacity) {
        t->capacity = t->capacity * 2 + 64;
        t->ops = mem_realloc(t->ops, t->capacity * sizeof(*t->ops));
    }
    t->ops[t->count] = (struct history_op){
        .act = *act, .called = ++history->moment, .returned = UINT64_MAX, .caller = caller};
    return t->count++;
}

void history_return(struct history *history, size_t thing, size_t op, const struct outcome *outcome)
{
    struct history_op *o = &history->things[thing].ops[op];
    o->returned = ++history->moment;
    o->outcome = mem_alloc(sizeof(*outcome));
    *o->outcome = *outcome;
    history->known++;
}

void history_repeat(struct history *history, size_t thing, size_t op)
{
    history->things[thing].ops[op].is_repeated = true;
    history->repeated++;
}

void history_refuse(struct history *history, size_t thing, size_t op)
{
    history->things[thing].ops[op].caller = NOT_HAPPENED;
    history->refused++;
}

void history_describe(const struct history_thing *thing, size_t op, struct buf *out)
{
    const struct history_op *o = &thing->ops[op];
    buf_printf(out, "%llu..", (unsigned long long)o->called);
    if (o->returned != UINT64_MAX)
        buf_printf(out, "%llu", (unsigned long long)o->returned);
    buf_printf(out, " caller %d: ", o->caller);
    thing_describe(&thing->thing, &o->act, out);
    if (o->outcome == NULL)
        buf_append_string(out, o->caller == NOT_HAPPENED ? " -> refused" : " -> ?");
    else
        buf_printf(out, " -> %s%lld (%u:", o->outcome->is_nil ? "nil " : "",
                   (long long)o->outcome->number, o->outcome->count);
    for (int i = 0; o->outcome != NULL && i < 4 + o->outcome->count && i < THING_ITEMS_MAX; i++)
        buf_printf(out, " %u", o->outcome->values[i]);
    buf_append_string(out, o->outcome != NULL ? ")" : "");
}

/* ---- the check ---- */

struct check {
    const struct history_thing *thing;
    bool has_evictions;
};

static bool is_part(const struct history_op *op)
{
    return op->caller != NOT_HAPPENED && (op->outcome != NULL || act_changes(op->act.kind));
}

/* Returns the last operation that the same caller has sent before; SIZE_MAX: none. */
static size_t find_previous(const struct history_thing *thing, size_t at)
{
    const struct history_op *op = &thing->ops[at];
    if (op->outcome == NULL || op->is_repeated)
        return SIZE_MAX;
    for (size_t i = at; i-- > 0;) {
        const struct history_op *before = &thing->ops[i];
        if (before->caller == op->caller && before->outcome != NULL && !before->is_repeated)
            return i;
    }
    return SIZE_MAX;
}

/* Returns how many effects an operation can have. Only an SPOP without a reply has several: it may
 * have removed any member. */
static int effects_of(const struct history_op *op)
{
    return op->outcome == NULL && op->act.kind == ACT_SPOP ? THING_MEMBERS + 1 : 1;
}

/* Returns how many choices the search has for an operation: its effects, and which keys of the
 * thing were evicted before it. */
static int choices_of(const struct check *check, const struct history_op *op)
{
    int keys = check->thing->thing.kind == THING_PAIR ? 2 : 1;
    return effects_of(op) * (check->has_evictions ? 1 << keys : 1);
}

/* Deletes the evicted keys from the state. evicted: a set of keys. */
static void evict_keys(const struct thing *thing, int evicted, union thing_state *state)
{
    if (thing->kind != THING_PAIR && evicted != 0)
        memset(state, 0, sizeof(*state));
    for (int i = 0; thing->kind == THING_PAIR && i < 2; i++) {
        if ((evicted >> i & 1) != 0)
            state->pair[i] = 0;
    }
}

static bool step(void *ctx, size_t at, int choice, void *state)
{
    const struct check *check = ctx;
    const struct history_op *op = &check->thing->ops[at];
    int effect = choice % effects_of(op);
    struct outcome chosen = {.is_nil = effect == THING_MEMBERS, .values[0] = (uint8_t)(effect + 1)};
    const struct outcome *seen = effects_of(op) > 1 ? &chosen : op->outcome;
    evict_keys(&check->thing->thing, choice / effects_of(op), state);
    return thing_step(&check->thing->thing, &op->act, seen, state);
}

static enum linearize_verdict check_thing(struct check *check)
{
    const struct history_thing *thing = check->thing;
    struct linearize_op *ops = mem_zero((thing->count + 1) * sizeof(*ops));
    for (size_t i = 0; i < thing->count; i++) {
        const struct history_op *op = &thing->ops[i];
        if (is_part(op))
            ops[i] = (struct linearize_op){.called = op->called,
                                           .returned = op->returned,
                                           .after = find_previous(thing, i),
                                           .choices = choices_of(check, op)};
    }
    struct linearize_problem problem = {.ops = ops,
                                        .count = thing->count,
                                        .state_size = sizeof(union thing_state),
                                        .steps_max = STEPS_MAX,
                                        .unknown_max = SIZE_MAX,
                                        .step = step,
                                        .ctx = check};
    size_t stuck;
    enum linearize_verdict verdict = linearize(&problem, &stuck);
    mem_free(ops);
    return verdict;
}

size_t history_check(struct history *history)
{
    for (size_t i = 0; i < history->count; i++) {
        struct check check = {&history->things[i], history->has_evictions};
        enum linearize_verdict verdict = check_thing(&check);
        history->undecided += verdict == LINEARIZE_UNDECIDED;
        if (verdict == LINEARIZE_IMPOSSIBLE)
            return i;
    }
    return SIZE_MAX;
}
