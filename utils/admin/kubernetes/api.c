#include "api.h"

#include <errno.h>
#include <stdlib.h>

#include "base/json/json_reader.h"
#include "base/os/disk_read_only.h"
#include "base/os/path.h"
#include "base/util/mem.h"
#include "base/util/number.h"

enum { TIMEOUT_S = 3 };

bool api_open(struct api *api, struct tool *tool)
{
    const char *host = getenv("KUBERNETES_SERVICE_HOST"), *port = getenv("KUBERNETES_SERVICE_PORT");
    if (host == NULL || port == NULL) {
        (void)tool_fail(tool, TOOL_UNABLE,
                        "KUBERNETES_SERVICE_HOST and _PORT are not set: run this command in a pod");
        return false;
    }
    const char *account = tool_option(tool, "--account");
    *api = (struct api){.namespace = tool_option(tool, "--namespace"),
                        .token_path = path_new(account, "token"),
                        .authority_path = path_new(account, "ca.crt")};
    bool is_ipv6 = strchr(host, ':') != NULL;
    buf_printf(&api->server, "https://%s%s%s:%s", is_ipv6 ? "[" : "", host, is_ipv6 ? "]" : "",
               port);
    return true;
}

void api_close(struct api *api)
{
    json_document_free(&api->reply);
    fetch_fini(&api->fetch);
    buf_free(&api->server);
    buf_free(&api->url);
    buf_free(&api->unescaped);
    mem_free(api->token_path);
    mem_free(api->authority_path);
}

/* ---- requests ---- */

void api_select(struct api *api, const char *group, const char *path_format, ...)
{
    va_list arguments;
    buf_clear(&api->url);
    buf_printf(&api->url, "%s/%s/namespaces/%s/", string_of(&api->server), group, api->namespace);
    va_start(arguments, path_format);
    buf_vprintf(&api->url, path_format, arguments);
    va_end(arguments);
}

/* The token is read each time, because Kubernetes replaces it. */
static bool begin_request(struct api *api, const char *method, struct buf *error)
{
    struct buf token = {0};
    fetch_begin(&api->fetch, method, string_of(&api->url), TIMEOUT_S);
    bool has_token = disk_read_file(disk_read_only(), api->token_path, &token) == DISK_OK;
    if (!has_token)
        buf_printf(error, "%s: %s", api->token_path, strerror(errno));
    (void)curl_easy_setopt(api->fetch.curl, CURLOPT_NOPROXY, "*");
    (void)curl_easy_setopt(api->fetch.curl, CURLOPT_CAINFO, api->authority_path);
    (void)curl_easy_setopt(api->fetch.curl, CURLOPT_HTTPAUTH, CURLAUTH_BEARER);
    (void)curl_easy_setopt(api->fetch.curl, CURLOPT_XOAUTH2_BEARER, string_of(&token));
    buf_free(&token);
    return has_token;
}

static bool run_request(struct api *api, struct buf *error)
{
    const struct json_limits limits = {.values_max = 1 << 20, .depth_max = 64};
    size_t end;
    if (!fetch_run(&api->fetch)) {
        buf_printf(error, "%s: ", string_of(&api->url));
        fetch_append_reason(&api->fetch, error);
        return false;
    }
    buf_clear(&api->unescaped);
    if (json_read(&api->reply, buf_bytes(&api->fetch.body), limits, &api->unescaped, &end) ==
        JSON_OK)
        return true;
    buf_printf(error, "%s: the reply is invalid JSON at byte %zu", string_of(&api->url), end);
    return false;
}

bool api_get(struct api *api, struct buf *error)
{
    return begin_request(api, "GET", error) && run_request(api, error);
}

bool api_send(struct api *api, const char *method, const char *content_type, struct bytes content,
              struct buf *error)
{
    if (!begin_request(api, method, error))
        return false;
    fetch_add_header(&api->fetch, "Content-Type", bytes_of_string(content_type));
    fetch_set_content(&api->fetch, content);
    return run_request(api, error);
}

/* ---- replies ---- */

const struct json_value *api_find(const struct api *api, const struct json_value *from,
                                  const char *path)
{
    const struct json_value *value = from != NULL ? from : api->reply.values;
    struct buf name = {0};
    for (struct bytes rest = bytes_of_string(path); value != NULL && rest.size > 0;) {
        buf_clear(&name);
        buf_append(&name, bytes_take_until(&rest, '.'));
        value = json_find_child(&api->reply, value, string_of(&name));
    }
    buf_free(&name);
    return value;
}

struct bytes api_text(const struct api *api, const struct json_value *from, const char *path)
{
    const struct json_value *value = api_find(api, from, path);
    return value != NULL ? value->text : bytes_of(NULL, 0);
}

uint64_t api_number(const struct api *api, const char *path)
{
    uint64_t number;
    return number_parse_u64(api_text(api, NULL, path), &number) ? number : 0;
}

const struct json_value *api_first_element(const struct api *api, const char *path)
{
    const struct json_value *array = api_find(api, NULL, path);
    return array != NULL ? json_first_child(&api->reply, array) : NULL;
}
