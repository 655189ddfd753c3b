/* Tests for a killed process with a later power failure. The process is killed at any step of the
 * disk. The next process starts from the page cache, and the power fails at any step of its start.
 * The third start must find a complete generation. If the second start had finished, it must be the
 * same generation. */
#include "install_box.h"

#include <string.h>

#include "fsm/store/generation.h"

enum { SEEDS = 6, CUTS_MAX = 40 };

static void end(struct install_box *box, enum sim_crash how)
{
    sim_disk_crash(box->disk, &box->prng, how);
    if (how == SIM_CRASH_KILL)
        kv_memory_kill(box->env);
    else
        kv_memory_crash(box->env);
    store_import_fini(&box->import);
    store_export_fini(&box->export);
    store_free(box->to.store);
    box->to.store = NULL;
}

/* Starts, and lets the power fail after `cut` steps. Any part of the data that was not synced is
 * lost. Returns true if the start finished without reaching that step, so larger values of `cut`
 * make no difference. */
static bool start_and_cut(struct install_box *box, uint64_t cut, char *believed)
{
    uint64_t limit = sim_disk_steps(box->disk) + cut;
    believed[0] = 0;
    sim_disk_cut_power_after(box->disk, cut);
    if (side_open(box, &box->to, false) == STORE_OK)
        (void)snprintf(believed, GENERATION_NAME_SIZE, "%s", store_generation(box->to.store));
    bool was_cut = sim_disk_steps(box->disk) > limit;
    end(box, SIM_CRASH_TEAR);
    return !was_cut;
}

static void check(struct install_box *box, const char *believed)
{
    side_must_open(box, &box->to);
    const char *found = store_generation(box->to.store);
    if (believed[0] != 0)
        assert_string_equal(found, believed);
}

/* ---- killed during the first start ---- */

static bool is_created(struct install_box *box, uint64_t steps)
{
    store_free(box->to.store);
    box->to.store = NULL;
    (void)snprintf(box->to.dir, sizeof(box->to.dir), "data/new");
    sim_disk_cut_power_after(box->disk, steps);
    bool is_open = side_open(box, &box->to, false) == STORE_OK;
    end(box, SIM_CRASH_KILL);
    return is_open;
}

static void a_creation_may_be_killed_and_its_next_start_cut_short_anywhere(void **state)
{
    (void)state;
    bool is_over = false;
    int cuts = 0;
    for (uint64_t steps = 0; !is_over; steps++) {
        bool is_last_cut = false;
        for (uint64_t cut = 0; !is_last_cut; cut++) {
            assert_true(cut < CUTS_MAX);
            for (uint64_t seed = 1; seed <= SEEDS; seed++) {
                struct install_box box;
                char believed[GENERATION_NAME_SIZE];
                box_open(&box, false, seed * 1000 + steps * 40 + cut);
                is_over = is_created(&box, steps);
                is_last_cut = start_and_cut(&box, cut, believed);
                check(&box, believed);
                assert_int_equal(store_applied(box.to.store).applied_index, 0);
                box_close(&box);
                cuts++;
            }
        }
    }
    assert_true(cuts > 1000);
}

/* ---- killed while a snapshot is received ---- */

static bool run_all(struct install_box *box)
{
    store_import_begin(box->to.store, &box->import);
    if (run_import(box) != STORE_OK || !store_export_begin(box->from.store, &box->export) ||
        read_chunk(&box->export, SIZE_MAX) != STORE_OK)
        return false;
    store_import_write(&box->import, buf_bytes(&box->export.rows));
    if (run_import(box) != STORE_OK ||
        !store_import_finish(box->to.store, &box->import, &box->export.meta) ||
        run_import(box) != STORE_OK || !store_import_adopt(box->to.store, &box->import))
        return false;
    store_import_delete_old(box->to.store, &box->import);
    return run_import(box) == STORE_OK;
}

static void prepare(struct install_box *box, uint64_t seed)
{
    box_open(box, false, seed);
    for (int i = 0; i < 6; i++)
        side_apply_drawn(box, &box->from);
    assert_int_equal(side_flush(&box->from), STORE_OK);
    for (int i = 0; i < 3; i++)
        side_apply_drawn(box, &box->to);
    assert_int_equal(side_flush(&box->to), STORE_OK);
}

static void check_content(struct install_box *box)
{
    bool is_new = strcmp(store_generation(box->to.store), "gen-00000002") == 0;
    assert_int_equal(store_applied(box->to.store).applied_index, is_new ? 6 : 3);
    assert_content(&box->to, is_new ? &box->from.model : &box->to.model);
}

static void an_install_may_be_killed_and_the_next_start_cut_short_anywhere(void **state)
{
    (void)state;
    bool is_over = false;
    for (uint64_t steps = 0; !is_over; steps++) {
        bool is_last_cut = false;
        for (uint64_t cut = 0; !is_last_cut; cut++) {
            assert_true(cut < CUTS_MAX);
            for (uint64_t seed = 1; seed <= SEEDS; seed++) {
                struct install_box box;
                char believed[GENERATION_NAME_SIZE];
                prepare(&box, seed * 1000 + steps * 40 + cut);
                uint64_t limit = sim_disk_steps(box.disk) + steps;
                sim_disk_cut_power_after(box.disk, steps);
                is_over = run_all(&box) && sim_disk_steps(box.disk) <= limit;
                end(&box, SIM_CRASH_KILL);
                is_last_cut = start_and_cut(&box, cut, believed);
                check(&box, believed);
                check_content(&box);
                box_close(&box);
            }
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_creation_may_be_killed_and_its_next_start_cut_short_anywhere),
        cmocka_unit_test(an_install_may_be_killed_and_the_next_start_cut_short_anywhere),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
