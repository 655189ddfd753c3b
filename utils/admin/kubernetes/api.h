/* Blocking requests from a pod to the API server of Kubernetes, within one namespace. */
#pragma once

#include "../s3/fetch.h"
#include "../tool.h"
#include "base/json/json_document.h"

/* The options that api_open reads, for the list of a subcommand. */
// clang-format off
#define API_OPTIONS                                                                                \
    {"--namespace", "NAME", "of the StatefulSet", true},                                           \
    {"--account", "DIR", "has the files token and ca.crt of a service account", true}
// clang-format on

struct api {
    const char *namespace;
    char *token_path, *authority_path;
    struct buf server, url, unescaped;
    struct fetch fetch;         /* has the status of the last reply */
    struct json_document reply; /* its content, after a success */
};

/* Returns false, after tool_fail, if the process does not run in a pod. Otherwise the caller calls
 * api_close. */
MUST_USE bool api_open(struct api *api, struct tool *tool);
void api_close(struct api *api);

/* Chooses the object of the next requests. A group is "api/v1" or "apis/apps/v1", for example. */
void api_select(struct api *api, const char *group, const char *path_format, ...)
    __attribute__((format(printf, 3, 4)));

/* Both functions return false and append the reason to `error` unless they get a success. */
MUST_USE bool api_get(struct api *api, struct buf *error);
MUST_USE bool api_send(struct api *api, const char *method, const char *content_type,
                       struct bytes content, struct buf *error);

/* These functions follow a path such as "spec.replicas" in the last reply, from the value `from`;
 * NULL: from its root. If there is no such value, they return NULL, an empty text or 0. Results are
 * valid until the next request. */
const struct json_value *api_find(const struct api *api, const struct json_value *from,
                                  const char *path);
struct bytes api_text(const struct api *api, const struct json_value *from, const char *path);
uint64_t api_number(const struct api *api, const char *path);

/* Visits the elements of the array at a path. */
#define API_FOR_EACH(element, api, path)                                                           \
    for (const struct json_value *(element) = api_first_element(api, path); (element) != NULL;     \
         (element) = json_next_sibling(&(api)->reply, element))
const struct json_value *api_first_element(const struct api *api, const char *path);
