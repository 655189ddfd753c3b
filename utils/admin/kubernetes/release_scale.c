/* quoin-admin release-scale. After `kubectl scale`, the API server records kubectl as the manager
 * of the number of pods. Helm 4 could then not change this number, and would fail after it has
 * changed other objects. */
#include <unistd.h>

#include "api.h"
#include "commands.h"

enum { ATTEMPTS_MAX = 10 };

/* Returns false if there is no such manager. The test fails the patch if the list has changed. */
static bool append_patch(const struct api *api, struct buf *patch)
{
    size_t at = 0;
    API_FOR_EACH(manager, api, "metadata.managedFields") {
        if (bytes_is_word(api_text(api, manager, "subresource"), "scale")) {
            buf_printf(patch,
                       "[{\"op\":\"test\",\"path\":\"/metadata/managedFields/%zu/subresource\","
                       "\"value\":\"scale\"},"
                       "{\"op\":\"remove\",\"path\":\"/metadata/managedFields/%zu\"}]",
                       at, at);
            return true;
        }
        at++;
    }
    return false;
}

/* The rights of a new service account may arrive a moment after its pod, so each failure is
 * retried. */
static enum tool_exit run(struct tool *tool)
{
    struct api api;
    if (!api_open(&api, tool))
        return TOOL_UNABLE;
    struct buf patch = {0}, error = {0};
    bool is_released = false;
    api_select(&api, "apis/apps/v1", "statefulsets/%s", tool->operand);
    for (int attempt = 0; attempt < ATTEMPTS_MAX && !is_released; attempt++) {
        buf_clear(&patch);
        buf_clear(&error);
        bool is_read = api_get(&api, &error);
        is_released = is_read && !append_patch(&api, &patch);
        if (!is_released && (!is_read || !api_send(&api, "PATCH", "application/json-patch+json",
                                                   buf_bytes(&patch), &error)))
            (void)sleep(1);
    }
    if (!is_released)
        (void)tool_fail(tool, TOOL_UNABLE, "%s",
                        error.size > 0 ? string_of(&error)
                                       : "another program keeps scaling the StatefulSet");
    buf_free(&patch);
    buf_free(&error);
    api_close(&api);
    return is_released ? TOOL_OK : TOOL_UNABLE;
}

static const struct tool_option options[] = {API_OPTIONS, {0}};

const struct tool_command release_scale_command = {
    .name = "release-scale",
    .summary = "for the Helm chart: let Helm set the replicas again",
    .description = "Removes the record that kubectl scale has set the replicas of a StatefulSet.\n"
                   "Their number does not change.\n",
    .operand = "STATEFULSET",
    .options = options,
    .run = run,
};
