#include "objects.h"

#include <openssl/sha.h>
#include <poll.h>

#include "base/os/clock.h"
#include "base/os/path.h"

enum {
    CREDENTIALS_US = 240000000, /* An instance has new ones five minutes before the old ones end. */
    FIRST_PAUSE_MS = 100,
    PAUSE_MAX_MS = 10000,
    FIRST_CONTACT_ATTEMPTS = 4,
    TIMEOUTS_MAX = 4,
};

struct request {
    const char *method, *path;
    const char *query; /* encoded and sorted, as the signature needs it; NULL: for an object */
    const char *etag;  /* NULL: the request has no content */
    struct bytes content;
};

void objects_fini(struct objects *objects)
{
    account_fini(&objects->account);
    fetch_fini(&objects->fetch);
    buf_free(&objects->reason);
}

static struct bytes split_path(const char *path, struct bytes *bucket)
{
    struct bytes key = bytes_of_string(path + strlen(S3_SCHEME));
    *bucket = bytes_take_until(&key, '/');
    return key;
}

/* The certificate of AWS is not valid for the host name of a bucket with a dot. */
static void append_url(struct buf *url, struct account *account, const struct request *request)
{
    struct bytes bucket, key = split_path(request->path, &bucket);
    bool is_host = account->endpoint.size == 0 && memchr(bucket.data, '.', bucket.size) == NULL;
    struct buf name = {0};
    fetch_append_encoded(&name, bucket, "");
    if (is_host)
        buf_printf(url, "https://%s.s3.%s.amazonaws.com/", string_of(&name),
                   string_of(&account->region));
    else if (account->endpoint.size == 0)
        buf_printf(url, "https://s3.%s.amazonaws.com/%s/", string_of(&account->region),
                   string_of(&name));
    else
        buf_printf(url, "%s/%s/", string_of(&account->endpoint), string_of(&name));
    if (request->query != NULL)
        buf_printf(url, "?%s", request->query);
    else
        fetch_append_encoded(url, key, "/");
    buf_free(&name);
}

/* The server compares the content with its signed hash. */
static void sign(struct fetch *fetch, struct account *account, struct bytes content)
{
    struct buf text = {0}, *credentials = account->credentials;
    uint8_t hash[SHA256_DIGEST_LENGTH];
    (void)SHA256(content.data, content.size, hash);
    for (size_t i = 0; i < sizeof(hash); i++)
        buf_printf(&text, "%02x", hash[i]);
    fetch_add_header(fetch, "x-amz-content-sha256", buf_bytes(&text));
    if (credentials[CREDENTIAL_TOKEN].size > 0)
        fetch_add_header(fetch, "x-amz-security-token", buf_bytes(&credentials[CREDENTIAL_TOKEN]));
    buf_clear(&text);
    buf_printf(&text, "aws:amz:%s:s3", string_of(&account->region));
    (void)curl_easy_setopt(fetch->curl, CURLOPT_AWS_SIGV4, string_of(&text));
    (void)curl_easy_setopt(fetch->curl, CURLOPT_USERNAME,
                           string_of(&credentials[CREDENTIAL_KEY_ID]));
    (void)curl_easy_setopt(fetch->curl, CURLOPT_PASSWORD,
                           string_of(&credentials[CREDENTIAL_SECRET]));
    buf_free(&text);
}

static bool attempt(struct objects *objects, const struct request *request)
{
    struct fetch *fetch = &objects->fetch;
    struct buf url = {0};
    append_url(&url, &objects->account, request);
    fetch_begin(fetch, request->method, string_of(&url), objects->timeout_s);
    buf_free(&url);
    if (request->etag != NULL) {
        bool is_new = request->etag[0] == 0;
        fetch_add_header(fetch, is_new ? "If-None-Match" : "If-Match",
                         bytes_of_string(is_new ? "*" : request->etag));
        fetch_add_header(fetch, "Content-Type", BYTES_LITERAL("application/octet-stream"));
        fetch_set_content(fetch, request->content);
    }
    sign(fetch, &objects->account, request->content);
    bool is_done = fetch_run(fetch);
    objects->has_contact |= fetch->status != 0;
    buf_clear(&objects->reason);
    if (!is_done)
        fetch_append_reason(fetch, &objects->reason);
    if (!is_done && fetch->bucket_region[0] != 0 &&
        strcmp(fetch->bucket_region, string_of(&objects->account.region)) != 0)
        buf_printf(&objects->reason, "; set AWS_REGION=%s", fetch->bucket_region);
    return is_done;
}

static bool has_code(struct objects *objects, const char *code)
{
    return strstr(string_of(&objects->reason), code) != NULL;
}

/* 409 is the reply to one of two conditional writes at the same time. */
static bool may_pass(struct objects *objects)
{
    long status = objects->fetch.status;
    return status == 0 || status == 408 || status == 409 || status == 429 ||
           (status >= 500 && status != 501) || has_code(objects, "RequestTimeout");
}

/* If no new credentials are found, the old ones may still be valid. */
static bool has_credentials(struct objects *objects, uint64_t now_us)
{
    buf_clear(&objects->reason);
    if ((objects->credentials_us == 0 || now_us - objects->credentials_us >= CREDENTIALS_US) &&
        account_find_credentials(&objects->account, &objects->reason))
        objects->credentials_us = now_us;
    return objects->credentials_us != 0;
}

static enum disk_err send_request(struct objects *objects, const struct request *request)
{
    uint64_t end_us = 0;
    for (int count = 1, pause_ms = FIRST_PAUSE_MS; has_credentials(objects, clock_boot_us());
         count++) {
        if (attempt(objects, request))
            return DISK_OK;
        if (objects->fetch.status == 412)
            return DISK_EXISTS;
        if (objects->fetch.status == 404 && has_code(objects, "NoSuchKey"))
            return DISK_ABSENT;
        if (count == 1)
            end_us = clock_boot_us() + (uint64_t)objects->timeout_s * TIMEOUTS_MAX * 1000000;
        if (!may_pass(objects) || clock_boot_us() >= end_us ||
            (!objects->has_contact && count == FIRST_CONTACT_ATTEMPTS))
            break;
        if (count == 1)
            tool_note(objects->tool, "%s: %s; trying again", request->path,
                      string_of(&objects->reason));
        (void)poll(NULL, 0, pause_ms);
        pause_ms = 2 * pause_ms < PAUSE_MAX_MS ? 2 * pause_ms : PAUSE_MAX_MS;
    }
    return DISK_IO;
}

enum disk_err objects_get(struct objects *objects, const char *path)
{
    return send_request(objects, &(struct request){.method = "GET", .path = path});
}

/* The condition also fails if an earlier attempt has succeeded, and its reply was lost. */
enum disk_err objects_put(struct objects *objects, const char *path, struct bytes content,
                          const char *etag)
{
    enum disk_err err = send_request(
        objects,
        &(struct request){.method = "PUT", .path = path, .etag = etag, .content = content});
    if (err == DISK_OK || err == DISK_IO)
        return err;
    err = objects_get(objects, path);
    if (err == DISK_IO || (err == DISK_OK && bytes_equal(buf_bytes(&objects->fetch.body), content)))
        return err;
    buf_clear(&objects->reason);
    buf_append_string(
        &objects->reason,
        "another backup uses this prefix: wait until it ends, or choose another prefix");
    return DISK_EXISTS;
}

enum disk_err objects_delete(struct objects *objects, const char *path)
{
    enum disk_err err = send_request(objects, &(struct request){.method = "DELETE", .path = path});
    return err == DISK_ABSENT ? DISK_OK : err;
}

/* Replaces `token` by that of the next page, if there is one. */
static bool take_page(const struct fetch *fetch, size_t prefix_size, struct buf *token,
                      struct buf *names)
{
    struct buf keys = {0}, truncated = {0};
    buf_clear(token);
    bool is_valid = fetch_find_elements(fetch, "Key", &keys) &&
                    fetch_find_elements(fetch, "Prefix", &keys) &&
                    fetch_find_elements(fetch, "NextContinuationToken", token) &&
                    fetch_find_elements(fetch, "IsTruncated", &truncated) &&
                    strcmp(string_of(&truncated), string_of(token)[0] != 0 ? "true" : "false") == 0;
    for (const char *key = NULL; is_valid && (key = path_next_name(&keys, key)) != NULL;) {
        if (strlen(key) <= prefix_size)
            continue;
        buf_append(names, bytes_of(key + prefix_size, strcspn(key + prefix_size, "/")));
        buf_append_u8(names, 0);
    }
    buf_free(&keys);
    buf_free(&truncated);
    return is_valid;
}

enum disk_err objects_list(struct objects *objects, const char *path, struct buf *names)
{
    struct bytes bucket, key = split_path(path, &bucket);
    struct buf token = {0}, query = {0};
    enum disk_err err;
    do {
        buf_clear(&query);
        if (token.size > 0) {
            buf_append_string(&query, "continuation-token=");
            fetch_append_encoded(&query, bytes_of_string(string_of(&token)), "");
            buf_append_u8(&query, '&');
        }
        buf_append_string(&query, "delimiter=%2F&list-type=2&prefix=");
        fetch_append_encoded(&query, key, "");
        buf_append_string(&query, key.size > 0 ? "%2F" : "");
        err = send_request(
            objects, &(struct request){.method = "GET", .path = path, .query = string_of(&query)});
        if (err == DISK_OK &&
            !take_page(&objects->fetch, key.size + (key.size > 0), &token, names)) {
            buf_append_string(&objects->reason,
                              "the reply is no list of objects; check AWS_ENDPOINT_URL");
            err = DISK_IO;
        }
    } while (err == DISK_OK && string_of(&token)[0] != 0);
    buf_free(&token);
    buf_free(&query);
    return err;
}
