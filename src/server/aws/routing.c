#include "server/aws/routing.h"

enum key { BY_NAME, BY_TARGET_PREFIX };

static bool find_service(const struct aws_service *const *services, enum key key,
                         struct bytes wanted, size_t *index)
{
    for (size_t i = 0; services[i] != NULL; i++) {
        const char *own = key == BY_NAME ? services[i]->name : services[i]->target_prefix;
        const char *second = key == BY_NAME ? NULL : services[i]->second_prefix;
        if ((own != NULL && bytes_equal(wanted, bytes_of_string(own))) ||
            (second != NULL && bytes_equal(wanted, bytes_of_string(second)))) {
            *index = i;
            return true;
        }
    }
    return false;
}

static size_t find_claimant(const struct aws_service *const *services,
                            const struct http_request *request)
{
    for (size_t i = 0; services[i] != NULL; i++) {
        if (services[i]->claims_unsigned != NULL && services[i]->claims_unsigned(request))
            return i;
    }
    return 0;
}

/* The names of the errors are those that AWS has for a request at the wrong endpoint. */
static bool refuse_service(const struct aws_service *const *services, enum key key,
                           struct bytes wanted, struct buf *error)
{
    struct buf names = {0};
    for (size_t i = 0; services[i] != NULL; i++)
        buf_printf(&names, "%s%s", i == 0 ? "" : ", ", services[i]->name);
    (void)aws_refuse(error, key == BY_NAME ? "SignatureDoesNotMatch" : "InvalidAction",
                     "%s names the service '%.*s', which this server does not have. It has: %.*s.",
                     key == BY_NAME ? "The scope of the signature" : "X-Amz-Target",
                     AWS_SHOW(wanted), AWS_SHOW(buf_bytes(&names)));
    buf_free(&names);
    return false;
}

bool aws_route(const struct aws_service *const *services, const struct http_request *request,
               struct bytes scoped, size_t *index, struct buf *error)
{
    struct bytes target = http_request_header(request, "x-amz-target");
    bool has_target = target.data != NULL;
    struct bytes prefix = bytes_take_until(&target, '.');
    bool is_target_known = has_target && find_service(services, BY_TARGET_PREFIX, prefix, index);
    bool is_scope_known = find_service(services, BY_NAME, scoped, index);
    if (!is_target_known && !is_scope_known)
        *index = find_claimant(services, request);
    if (scoped.size > 0 && !is_scope_known)
        return refuse_service(services, BY_NAME, scoped, error);
    if (has_target && !is_target_known)
        return refuse_service(services, BY_TARGET_PREFIX, prefix, error);
    if (request->is_streamed && services[*index]->exchanges == NULL)
        return aws_refuse(error, "InvalidAction", "The method must be POST.");
    return request->body.size <= services[*index]->body_max ||
           aws_refuse(error, "RequestEntityTooLarge",
                      "The body of the request is larger than %zu bytes.",
                      services[*index]->body_max);
}
