/* quoin-admin replicas: copies the wanted size of a StatefulSet into the node-max-file. A pod
 * cannot tell from its signal whether it is restarted or removed; only the API server can. */
#include <errno.h>
#include <signal.h>
#include <stdlib.h>

#include "../s3/fetch.h"
#include "base/json/json_reader.h"
#include "base/os/disk_read_only.h"
#include "base/os/path.h"
#include "base/util/mem.h"
#include "commands.h"

enum { TIMEOUT_S = 3, PERIOD_S = 1 };

struct watch {
    struct tool *tool;
    const char *dir;
    char *file, *token_path, *authority_path;
    struct buf url, note;
    struct fetch fetch;
};

/* The token is read each time, because Kubernetes replaces it. */
static bool fetch_scale(struct watch *watch, struct buf *error)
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

/* Appends nothing for 0 replicas, because the reply then lacks the number. */
static void append_replicas(struct bytes scale, struct buf *line)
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
    if (count != NULL && count->kind == JSON_NUMBER)
        buf_append(line, count->text);
    json_document_free(&document);
    buf_free(&unescaped);
}

/* Without an answer the file gets 0, because an old number could remove new members. */
static bool update_file(struct watch *watch)
{
    struct buf line = {0}, note = {0};
    if (fetch_scale(watch, &note))
        append_replicas(buf_bytes(&watch->fetch.body), &line);
    if (line.size == 0)
        buf_append_u8(&line, '0');
    if (note.size == 0)
        buf_printf(&note, "replicas: %s", string_of(&line));
    buf_append_u8(&line, '\n');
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
    buf_printf(&watch.url, "https://%s%s%s:%s/apis/apps/v1/namespaces/%s/statefulsets/%s/scale",
               is_ipv6 ? "[" : "", host, is_ipv6 ? "]" : "", port, tool_option(tool, "--namespace"),
               tool->operand);
    sigset_t ending; /* The first process of a container would ignore the signal. */
    (void)sigemptyset(&ending);
    (void)sigaddset(&ending, SIGTERM);
    (void)sigprocmask(SIG_BLOCK, &ending, NULL);
    do
        is_ok = update_file(&watch);
    while (is_ok && sigtimedwait(&ending, NULL, &(struct timespec){.tv_sec = PERIOD_S}) < 0);
    fetch_fini(&watch.fetch);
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
    .description = "Reads the number of replicas each second, until SIGTERM, and writes it into a\n"
                   "file for the directive node-max-file. While it is unknown, the file has 0.\n",
    .operand = "STATEFULSET",
    .options = options,
    .run = run,
};
