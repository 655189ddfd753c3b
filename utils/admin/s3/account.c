#include "account.h"

#include <errno.h>
#include <stdlib.h>

#include "base/json/json_reader.h"
#include "base/os/disk_read_only.h"
#include "fetch.h"

enum { ROLE_TIMEOUT_S = 10, METADATA_TIMEOUT_S = 1 /* Most machines have no such service. */ };

static const struct {
    const char *variable, *setting, *element, *member;
} NAMES[CREDENTIAL_COUNT] = {
    {"AWS_ACCESS_KEY_ID", "aws_access_key_id", "AccessKeyId", "AccessKeyId"},
    {"AWS_SECRET_ACCESS_KEY", "aws_secret_access_key", "SecretAccessKey", "SecretAccessKey"},
    {"AWS_SESSION_TOKEN", "aws_session_token", "SessionToken", "Token"},
};

/* ---- variables and files ---- */

static const char *variable(const char *name, const char *otherwise)
{
    const char *value = getenv(name);
    return value != NULL && value[0] != 0 ? value : otherwise;
}

static struct bytes trim(struct bytes text, const char *blanks)
{
    while (text.size > 0 && strchr(blanks, text.data[0]) != NULL)
        text = bytes_of(text.data + 1, text.size - 1);
    while (text.size > 0 && strchr(blanks, text.data[text.size - 1]) != NULL)
        text.size--;
    return text;
}

/* A section begins with "[NAME]" or "[profile NAME]". */
static struct bytes find_in_profile(struct bytes text, const char *name)
{
    bool is_inside = false;
    while (text.size > 0) {
        struct bytes line = trim(bytes_take_until(&text, '\n'), " \t\r");
        if (bytes_start_with(line, BYTES_LITERAL("["))) {
            if (bytes_start_with(line, BYTES_LITERAL("[profile ")))
                (void)bytes_take_until(&line, ' ');
            is_inside = bytes_equal(trim(bytes_take_until(&line, ']'), "[ "),
                                    bytes_of_string(variable("AWS_PROFILE", "default")));
        } else if (is_inside && bytes_is_word(trim(bytes_take_until(&line, '='), " \t"), name)) {
            return trim(line, " \t");
        }
    }
    return (struct bytes){0};
}

/* Fills `out`, unless it has a value already. */
static void read_setting(const char *name, struct buf *out)
{
    static const char *const files[][2] = {{"AWS_SHARED_CREDENTIALS_FILE", "credentials"},
                                           {"AWS_CONFIG_FILE", "config"}};
    for (size_t i = 0; i < COUNT_OF(files) && out->size == 0; i++) {
        struct buf path = {0}, text = {0};
        buf_printf(&path, "%s/.aws/%s", variable("HOME", ""), files[i][1]);
        if (disk_read_file(disk_read_only(), variable(files[i][0], string_of(&path)), &text) ==
            DISK_OK)
            buf_append(out, find_in_profile(buf_bytes(&text), name));
        buf_free(&path);
        buf_free(&text);
    }
}

void account_init(struct account *account)
{
    *account = (struct account){0};
    buf_append_string(&account->region, variable("AWS_REGION", variable("AWS_DEFAULT_REGION", "")));
    read_setting("region", &account->region);
    buf_append_string(&account->region, account->region.size == 0 ? "us-east-1" : "");
    buf_append_string(&account->endpoint,
                      variable("AWS_ENDPOINT_URL_S3", variable("AWS_ENDPOINT_URL", "")));
    read_setting("endpoint_url", &account->endpoint);
    account->endpoint.size = trim(buf_bytes(&account->endpoint), "/").size;
}

void account_fini(struct account *account)
{
    buf_free(&account->region);
    buf_free(&account->endpoint);
    for (int i = 0; i < CREDENTIAL_COUNT; i++)
        buf_free(&account->credentials[i]);
}

/* ---- the providers of credentials ---- */

struct lookup {
    const char *region;
    struct buf found[CREDENTIAL_COUNT];
    struct fetch fetch;
    struct buf url, token, problem;
};

/* Each provider returns whether it is configured. If it then fails, no other one is tried, because
 * that would be another identity. */
static bool from_variables(struct lookup *lookup)
{
    if (variable(NAMES[CREDENTIAL_KEY_ID].variable, NULL) == NULL)
        return false;
    for (int i = 0; i < CREDENTIAL_COUNT; i++)
        buf_append_string(&lookup->found[i], variable(NAMES[i].variable, ""));
    return true;
}

static bool from_profile(struct lookup *lookup)
{
    read_setting(NAMES[CREDENTIAL_KEY_ID].setting, &lookup->found[CREDENTIAL_KEY_ID]);
    if (lookup->found[CREDENTIAL_KEY_ID].size == 0 && variable("AWS_PROFILE", NULL) == NULL)
        return false;
    for (int i = 0; i < CREDENTIAL_COUNT; i++)
        read_setting(NAMES[i].setting, &lookup->found[i]);
    return true;
}

static bool read_token(struct lookup *lookup, const char *path)
{
    if (disk_read_file(disk_read_only(), path, &lookup->token) == DISK_OK)
        return true;
    buf_printf(&lookup->problem, "%s: %s", path, strerror(errno));
    return false;
}

static bool run_request(struct lookup *lookup)
{
    if (fetch_run(&lookup->fetch))
        return true;
    buf_printf(&lookup->problem, "%s: ", string_of(&lookup->url));
    fetch_append_reason(&lookup->fetch, &lookup->problem);
    return false;
}

/* The service account of a pod in Kubernetes. */
static bool from_web_identity(struct lookup *lookup)
{
    const char *path = variable("AWS_WEB_IDENTITY_TOKEN_FILE", NULL);
    if (path == NULL || !read_token(lookup, path))
        return path != NULL;
    struct buf form = {0};
    buf_append_string(
        &form,
        "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleSessionName=quoin-admin&RoleArn=");
    fetch_append_encoded(&form, bytes_of_string(variable("AWS_ROLE_ARN", "")), "");
    buf_append_string(&form, "&WebIdentityToken=");
    fetch_append_encoded(&form, trim(buf_bytes(&lookup->token), "\r\n"), "");
    buf_append_string(&lookup->url,
                      variable("AWS_ENDPOINT_URL_STS", variable("AWS_ENDPOINT_URL", "")));
    if (lookup->url.size == 0)
        buf_printf(&lookup->url, "https://sts.%s.amazonaws.com", lookup->region);
    fetch_begin(&lookup->fetch, "POST", string_of(&lookup->url), ROLE_TIMEOUT_S);
    fetch_set_content(&lookup->fetch, buf_bytes(&form));
    bool is_answered = run_request(lookup);
    for (int i = 0; is_answered && i < CREDENTIAL_COUNT; i++) {
        (void)fetch_find_elements(&lookup->fetch, NAMES[i].element, &lookup->found[i]);
        lookup->found[i].size = strlen(string_of(&lookup->found[i]));
    }
    buf_free(&form);
    return true;
}

/* These services are on the machine or its link, so no proxy may see their requests. */
static void begin_local(struct lookup *lookup, const char *method, const char *header,
                        long timeout_s)
{
    fetch_begin(&lookup->fetch, method, string_of(&lookup->url), timeout_s);
    (void)curl_easy_setopt(lookup->fetch.curl, CURLOPT_NOPROXY, "*");
    if (lookup->token.size > 0)
        fetch_add_header(&lookup->fetch, header, buf_bytes(&lookup->token));
}

static void take_json(struct lookup *lookup)
{
    struct json_document document = {0};
    struct buf unescaped = {0};
    size_t end;
    enum json_err err =
        json_read(&document, buf_bytes(&lookup->fetch.body),
                  (struct json_limits){.values_max = 100, .depth_max = 4}, &unescaped, &end);
    for (int i = 0; err == JSON_OK && i < CREDENTIAL_COUNT; i++) {
        const struct json_value *value =
            json_find_child(&document, document.values, NAMES[i].member);
        if (value != NULL)
            buf_append(&lookup->found[i], value->text);
    }
    json_document_free(&document);
    buf_free(&unescaped);
}

/* A task of ECS, or a pod identity of EKS. */
static bool from_container(struct lookup *lookup)
{
    const char *relative = variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", NULL);
    const char *path = variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", NULL);
    if (relative != NULL)
        buf_printf(&lookup->url, "http://169.254.170.2%s", relative);
    else
        buf_append_string(&lookup->url, variable("AWS_CONTAINER_CREDENTIALS_FULL_URI", ""));
    if (lookup->url.size == 0)
        return false;
    buf_append_string(&lookup->token, variable("AWS_CONTAINER_AUTHORIZATION_TOKEN", ""));
    if (path != NULL && !read_token(lookup, path))
        return true;
    begin_local(lookup, "GET", "Authorization", ROLE_TIMEOUT_S);
    if (run_request(lookup))
        take_json(lookup);
    return true;
}

/* The role of an instance of EC2, by version 2 of its metadata service. */
static bool from_instance(struct lookup *lookup)
{
    static const char *const header = "X-aws-ec2-metadata-token";
    const char *endpoint = variable("AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://169.254.169.254");
    if (bytes_is_word(bytes_of_string(variable("AWS_EC2_METADATA_DISABLED", "")), "true"))
        return false;
    buf_append(&lookup->url, trim(bytes_of_string(endpoint), "/"));
    size_t endpoint_size = lookup->url.size;
    buf_append_string(&lookup->url, "/latest/api/token");
    begin_local(lookup, "PUT", header, METADATA_TIMEOUT_S);
    fetch_add_header(&lookup->fetch, "X-aws-ec2-metadata-token-ttl-seconds", BYTES_LITERAL("60"));
    if (!fetch_run(&lookup->fetch))
        return false;
    buf_append(&lookup->token, buf_bytes(&lookup->fetch.body));
    lookup->url.size = endpoint_size;
    buf_append_string(&lookup->url, "/latest/meta-data/iam/security-credentials/");
    begin_local(lookup, "GET", header, ROLE_TIMEOUT_S);
    if (!fetch_run(&lookup->fetch))
        return false;
    fetch_append_encoded(&lookup->url, trim(buf_bytes(&lookup->fetch.body), "\r\n"), "+=,@");
    begin_local(lookup, "GET", header, ROLE_TIMEOUT_S);
    if (run_request(lookup))
        take_json(lookup);
    return true;
}

bool account_find_credentials(struct account *account, struct buf *error)
{
    struct lookup lookup = {.region = string_of(&account->region)};
    bool is_found = (from_variables(&lookup) || from_web_identity(&lookup) ||
                     from_profile(&lookup) || from_container(&lookup) || from_instance(&lookup)) &&
                    lookup.found[CREDENTIAL_KEY_ID].size > 0 &&
                    lookup.found[CREDENTIAL_SECRET].size > 0;
    if (!is_found)
        buf_printf(error, "no credentials: %s",
                   lookup.problem.size > 0 ? string_of(&lookup.problem)
                                           : "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or "
                                             "name a profile with these keys in AWS_PROFILE");
    for (int i = 0; i < CREDENTIAL_COUNT; i++) {
        buf_free(is_found ? &account->credentials[i] : &lookup.found[i]);
        if (is_found)
            account->credentials[i] = lookup.found[i];
    }
    fetch_fini(&lookup.fetch);
    buf_free(&lookup.url);
    buf_free(&lookup.token);
    buf_free(&lookup.problem);
    return is_found;
}
