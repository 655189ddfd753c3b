#include "commands/lua/ticks.h"

#include "commands/lua/interpreter.h"

enum {
    TICK_INSTRUCTIONS_MAX = 10000, /* about 100 µs */
    /* Few instructions read a whole large operand. So the instructions between two ticks may read
     * this multiple of SCRIPT_TICK_WORK in the worst case. */
    OPERAND_DISCOUNT = 256,
    /* A large table counts as an operand of at most this size. Otherwise each loop over a large
     * table would spend most of its time in ticks. */
    TABLE_OPERAND_MAX = 1 << 20,
};

static void set_operand_size(struct interpreter *interpreter, size_t size)
{
    size_t work = size / OPERAND_DISCOUNT, work_min = SCRIPT_TICK_WORK / TICK_INSTRUCTIONS_MAX;
    work = work < SCRIPT_TICK_WORK ? work : SCRIPT_TICK_WORK;
    interpreter->operand_size = size;
    interpreter->step_work = work > work_min ? work : work_min;
}

/* Operands of earlier runs may still exist, but none is larger than the whole memory. */
void script_reset_work(struct interpreter *interpreter)
{
    size_t size = interpreter->operand_size;
    set_operand_size(interpreter, size < interpreter->memory ? size : interpreter->memory);
    interpreter->work = 0;
}

static bool is_ended(const struct interpreter *interpreter)
{
    return interpreter->run != NULL && interpreter->run->is_ended;
}

/* Returns false if the run has been ended. The work then remains above its limit, so that all
 * further work comes here. */
static bool add_work(struct interpreter *interpreter, size_t work)
{
    struct script_run *run = interpreter->run;
    interpreter->work += work;
    if (interpreter->work < SCRIPT_TICK_WORK)
        return true;
    if (run != NULL && !run->is_ended)
        run->is_ended = !run->host->tick(run);
    interpreter->work = is_ended(interpreter) ? SCRIPT_TICK_WORK : 0;
    return !is_ended(interpreter);
}

static void tick_from_hook(lua_State *lua, lua_Debug *unused)
{
    (void)unused;
    script_tick(lua);
}

static int instructions_per_tick(const struct interpreter *interpreter)
{
    return is_ended(interpreter) ? 1 : (int)(SCRIPT_TICK_WORK / interpreter->step_work);
}

void script_set_hook(lua_State *thread)
{
    int count = instructions_per_tick(interpreter_of(thread));
    (void)lua_sethook(thread, tick_from_hook, LUA_MASKCOUNT, count);
}

/* A new count begins only if it is smaller, so the hook cannot be postponed for ever. */
static void shorten_hook(const struct interpreter *interpreter, lua_State *lua)
{
    if (instructions_per_tick(interpreter) < lua_gethookcount(lua))
        script_set_hook(lua);
}

int script_end_run(lua_State *lua)
{
    struct interpreter *interpreter = interpreter_of(lua);
    ASSERT(interpreter->run->end_error != NULL);
    interpreter->run->is_ended = true;
    interpreter->work = SCRIPT_TICK_WORK;
    script_set_hook(lua);
    lua_pushstring(lua, interpreter->run->end_error);
    return lua_error(lua);
}

bool script_try_tick(struct interpreter *interpreter)
{
    return add_work(interpreter, SCRIPT_TICK_WORK);
}

void script_tick(lua_State *lua)
{
    if (!script_try_tick(interpreter_of(lua)))
        (void)script_end_run(lua);
    script_set_hook(lua);
}

void script_count_work(lua_State *lua, size_t work)
{
    struct interpreter *interpreter = interpreter_of(lua);
    if (interpreter != NULL && !add_work(interpreter, work))
        (void)script_end_run(lua);
}

void script_count_step(lua_State *lua)
{
    struct interpreter *interpreter = interpreter_of(lua);
    if (interpreter != NULL && !add_work(interpreter, interpreter->step_work))
        (void)script_end_run(lua);
}

void script_count_caught_error(lua_State *lua)
{
    script_count_step(lua);
    shorten_hook(interpreter_of(lua), lua);
}

bool script_count_allocation(struct interpreter *interpreter, size_t size)
{
    if (size > interpreter->operand_size && interpreter->operand_size < TABLE_OPERAND_MAX)
        set_operand_size(interpreter, size < TABLE_OPERAND_MAX ? size : TABLE_OPERAND_MAX);
    return add_work(interpreter, size);
}

void script_count_string(struct interpreter *interpreter, lua_State *lua, size_t size,
                         size_t chain_length)
{
    if (size > interpreter->operand_size)
        set_operand_size(interpreter, size);
    if (interpreter->run == NULL)
        return;
    (void)add_work(interpreter, size + chain_length * SCRIPT_ITEM_WORK);
    if (size >= SCRIPT_TICK_WORK / OPERAND_DISCOUNT)
        shorten_hook(interpreter, lua);
}
