/* quoin-admin replicas: copies the wanted size of a StatefulSet into the node-max-file. A pod
 * cannot tell from its signal whether it is restarted or removed; only the API server can. Nor
 * can it tell whether removed pods have left volumes, which may have the only copies of the data.
 */
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>

#include "../s3/fetch.h"
#include "base/codec/members.h"
#include "base/json/json_reader.h"
#include "base/os/disk_read_only.h"
#include "base/os/path.h"
#include "base/util/mem.h"
#include "base/util/number.h"
#include "commands.h"

enum { TIMEOUT_S = 3, PERIOD_S = 1, HTTP_NOT_FOUND = 404 };

struct watch {
    struct tool *tool;
    const char *dir;
    char *file, *token_path, *authority_path;
    struct buf server, url, note;
    uint64_t replicas, last_volume; /* 0: unknown */
    struct fetch fetch;
};

/* The token is read each time, because Kubernetes replaces it. */
static bool fetch_url(struct watch *watch, struct buf *error)
{
    struct buf token = {0};
    if (disk_read_file(disk_read_only(), watch->token_path, &token) != DISK_OK) {
        buf_printf(error, "%s: %s", watch->token_path, strerror(errno));
        buf_free(&token);
        return false;
    }
    fetch_begin(&watch->fetch, "GET", string_of(&watch->url), TIMEOUT_S);
    (void)curl_easy_setopt(watch->fetch.curl, CURLOPT_NOPROXY, "*");
    (void)curl_easy_setopt(watch->fetch.curl, CURLOPT_CAINFO, watch->authority_path);
    (void)curl_easy_setopt(watch->fetch.curl, CURLOPT_HTTPAUTH, CURLAUTH_BEARER);
    (void)curl_easy_setopt(watch->fetch.curl, CURLOPT_XOAUTH2_BEARER, string_of(&token));
    buf_free(&token);
    if (fetch_run(&watch->fetch))
        return true;
    buf_printf(error, "%s: ", string_of(&watch->url));
    fetch_append_reason(&watch->fetch, error);
    return false;
}

/* The reply lacks the number if it is 0. */
static uint64_t parse_replicas(struct bytes scale)
{
    struct json_document document = {0};
    struct buf unescaped = {0};
    size_t end;
    enum json_err err =
        json_read(&document, scale, (struct json_limits){.values_max = 1000, .depth_max = 16},
                  &unescaped, &end);
    const struct json_value *spec =
        err == JSON_OK ? json_find_child(&document, document.values, "spec") : NULL;
    const struct json_value *count =
        spec != NULL ? json_find_child(&document, spec, "replicas") : NULL;
    uint64_t replicas;
    if (count == NULL || count->kind != JSON_NUMBER || !number_parse_u64(count->text, &replicas))
        replicas = 0;
    json_document_free(&document);
    buf_free(&unescaped);
    return replicas;
}

static struct buf *begin_url(struct watch *watch, const char *group)
{
    buf_clear(&watch->url);
    buf_printf(&watch->url, "%s/%s/namespaces/%s/", string_of(&watch->server), group,
               tool_option(watch->tool, "--namespace"));
    return &watch->url;
}

/* Claims are only created for pods, so the search continues until the replicas change. */
static bool fetch_numbers(struct watch *watch, struct buf *error)
{
    const char *name = watch->tool->operand;
    buf_printf(begin_url(watch, "apis/apps/v1"), "statefulsets/%s/scale", name);
    if (!fetch_url(watch, error))
        return false;
    uint64_t replicas = parse_replicas(buf_bytes(&watch->fetch.body));
    if (replicas != watch->replicas)
        watch->last_volume = replicas == 0 || replicas > MEMBERS_MAX ? replicas : MEMBERS_MAX;
    for (watch->replicas = replicas; watch->last_volume > replicas; watch->last_volume--) {
        buf_printf(begin_url(watch, "api/v1"), "persistentvolumeclaims/data-%s-%" PRIu64, name,
                   watch->last_volume);
        watch->fetch.status = 0;
        if (fetch_url(watch, error))
            break;
        if (watch->fetch.status != HTTP_NOT_FOUND)
            return false;
        buf_clear(error);
    }
    return true;
}

/* Without an answer the file gets 0, because an old number could remove new members. */
static bool update_file(struct watch *watch)
{
    struct buf line = {0}, note = {0};
    if (fetch_numbers(watch, &note))
        buf_printf(&note, "replicas: %" PRIu64 ", last volume: %" PRIu64, watch->replicas,
                   watch->last_volume);
    else
        watch->replicas = watch->last_volume = 0;
    buf_printf(&line, "%" PRIu64 " %" PRIu64 "\n", watch->replicas, watch->last_volume);
    bool is_new = !bytes_equal(buf_bytes(&note), buf_bytes(&watch->note));
    if (is_new)
        tool_note(watch->tool, "%s", string_of(&note));
    bool is_ok = !is_new || disk_replace_file(disk_real(), watch->dir, watch->file,
                                              buf_bytes(&line)) == DISK_OK;
    if (!is_ok)
        (void)tool_fail(watch->tool, TOOL_UNABLE, "%s: %s", watch->file, strerror(errno));
    buf_free(&line);
    buf_free(&watch->note);
    watch->note = note;
    return is_ok;
}

static enum tool_exit run(struct tool *tool)
{
    const char *host = getenv("KUBERNETES_SERVICE_HOST"), *port = getenv("KUBERNETES_SERVICE_PORT");
    if (host == NULL || port == NULL)
        return tool_fail(
            tool, TOOL_UNABLE,
            "KUBERNETES_SERVICE_HOST and _PORT are not set: run this command in a pod");
    const char *account = tool_option(tool, "--account"), *dir = tool_option(tool, "--dir");
    struct watch watch = {.tool = tool,
                          .dir = dir,
                          .file = path_new(dir, "replicas"),
                          .token_path = path_new(account, "token"),
                          .authority_path = path_new(account, "ca.crt")};
    bool is_ipv6 = strchr(host, ':') != NULL, is_ok;
    buf_printf(&watch.server, "https://%s%s%s:%s", is_ipv6 ? "[" : "", host, is_ipv6 ? "]" : "",
               port);
    sigset_t ending; /* The first process of a container would ignore the signal. */
    (void)sigemptyset(&ending);
    (void)sigaddset(&ending, SIGTERM);
    (void)sigprocmask(SIG_BLOCK, &ending, NULL);
    do
        is_ok = update_file(&watch);
    while (is_ok && sigtimedwait(&ending, NULL, &(struct timespec){.tv_sec = PERIOD_S}) < 0);
    fetch_fini(&watch.fetch);
    buf_free(&watch.server);
    buf_free(&watch.url);
    buf_free(&watch.note);
    mem_free(watch.file);
    mem_free(watch.token_path);
    mem_free(watch.authority_path);
    return is_ok ? TOOL_OK : TOOL_UNABLE;
}

static const struct tool_option options[] = {
    {"--namespace", "NAME", "of the StatefulSet", true},
    {"--account", "DIR", "has the files token and ca.crt of a service account", true},
    {"--dir", "DIR", "gets the file replicas", true},
    {0},
};

const struct tool_command replicas_command = {
    .name = "replicas",
    .summary = "for the Helm chart: follow the size of a StatefulSet",
    .description =
        "Reads the number of replicas and of the last volume each second, until SIGTERM,\n"
        "and writes them into a file for the directive node-max-file; 0 means unknown.\n",
    .operand = "STATEFULSET",
    .options = options,
    .run = run,
};
