/* Appends a name and its value to a map in a reply. */
#pragma once

#include "base/resp/resp_reply.h"

static inline void field_number(struct reply *reply, const char *name, uint64_t value)
{
    reply_int_field(reply, name, value > INT64_MAX ? INT64_MAX : (int64_t)value);
}

static inline void field_text(struct reply *reply, const char *name, struct bytes value)
{
    reply_bulk_string(reply, name);
    reply_bulk(reply, value);
}

static inline void field_null(struct reply *reply, const char *name)
{
    reply_bulk_string(reply, name);
    reply_null(reply);
}

static inline void field_number_or_null(struct reply *reply, const char *name, bool is_known,
                                        uint64_t value)
{
    if (is_known)
        field_number(reply, name, value);
    else
        field_null(reply, name);
}

/* An empty text is written as null. */
static inline void field_text_or_null(struct reply *reply, const char *name, struct bytes value)
{
    if (value.size > 0)
        field_text(reply, name, value);
    else
        field_null(reply, name);
}
