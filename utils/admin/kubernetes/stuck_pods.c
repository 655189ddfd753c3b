#include "stuck_pods.h"

#include <inttypes.h>

#include "base/codec/members.h"

static bool is_running(const struct api *api, const char *statuses, const char *container)
{
    API_FOR_EACH(status, api, statuses) {
        if (bytes_is_word(api_text(api, status, "name"), container))
            return api_find(api, status, "state.running") != NULL;
    }
    return false;
}

/* Kubernetes keeps no history, but a pod that was ready has lost this state after it was
 * initialized. Times of RFC 3339 are sorted like their texts. */
static bool has_been_ready(const struct api *api)
{
    struct bytes initialized = {0}, changed = {0};
    API_FOR_EACH(condition, api, "status.conditions") {
        struct bytes type = api_text(api, condition, "type");
        if (bytes_is_word(type, "ready"))
            changed = api_text(api, condition, "lastTransitionTime");
        if (bytes_is_word(type, "initialized") &&
            bytes_is_word(api_text(api, condition, "status"), "true"))
            initialized = api_text(api, condition, "lastTransitionTime");
    }
    return initialized.size > 0 && bytes_compare(changed, initialized) > 0;
}

static void select_pod(struct api *api, const struct tool *tool, uint64_t node)
{
    api_select(api, "api/v1", "pods/%s-%" PRIu64, tool->operand, node);
}

/* With the version, the request fails if the pod has started or was replaced since it was read. */
static void delete_pod(struct api *api, struct tool *tool, uint64_t node, struct buf *version)
{
    struct buf request = {0}, error = {0};
    buf_printf(&request, "{\"preconditions\":{\"resourceVersion\":\"%s\"}}", string_of(version));
    select_pod(api, tool, node);
    if (api_send(api, "DELETE", "application/json", buf_bytes(&request), &error))
        tool_note(tool, "deleted pod %" PRIu64 ", which cannot start with its old values", node);
    else
        tool_note(tool, "pod %" PRIu64 " was not deleted: %s", node, string_of(&error));
    buf_free(&request);
    buf_free(&error);
}

void stuck_pods_replace(struct api *api, struct tool *tool, struct bytes revision,
                        uint64_t replicas)
{
    struct buf stuck_versions[MEMBERS_MAX] = {0}, ignored = {0};
    bool does_update_run = false;
    for (uint64_t i = 0; i < replicas && i < MEMBERS_MAX; i++) {
        select_pod(api, tool, i + 1);
        if (!api_get(api, &ignored) || api_find(api, NULL, "metadata.deletionTimestamp") != NULL)
            continue;
        bool has_server = is_running(api, "status.containerStatuses", "quoin");
        if (bytes_equal(api_text(api, NULL, "metadata.labels.controller-revision-hash"), revision))
            does_update_run |= has_server;
        else if (!has_server && !is_running(api, "status.initContainerStatuses", "restore") &&
                 !has_been_ready(api))
            buf_append(&stuck_versions[i], api_text(api, NULL, "metadata.resourceVersion"));
    }
    for (uint64_t i = 0; i < MEMBERS_MAX; i++) {
        if (does_update_run && stuck_versions[i].size > 0)
            delete_pod(api, tool, i + 1, &stuck_versions[i]);
        buf_free(&stuck_versions[i]);
    }
    buf_free(&ignored);
}
