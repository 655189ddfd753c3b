/* The encodings of text in requests and responses. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

/* One "name=value" of a form. */
struct aws_parameter {
    struct bytes name, value;
};

/* Removes the first parameter from a form (application/x-www-form-urlencoded), and decodes it. The
 * result points into the form or into `text`, which must have room for the form. Returns false if
 * an escape is invalid. */
MUST_USE bool aws_take_parameter(struct bytes *form, struct buf *text,
                                 struct aws_parameter *parameter);

/* Returns whether the word is one of those in the list, which are separated by spaces. */
bool aws_is_in_list(struct bytes word, const char *list);

/* Escapes all bytes except letters, digits and "-._~" (RFC 3986). */
void aws_append_url_encoded(struct buf *out, struct bytes text);

/* The same, but keeps '/'. */
void aws_append_path_encoded(struct buf *out, struct bytes text);

/* The reverse; a '+' is no space. Returns false if an escape is invalid. */
MUST_USE bool aws_append_path_decoded(struct buf *out, struct bytes path);

/* Appends the content of an XML element. What XML cannot represent, such as invalid UTF-8, becomes
 * U+FFFD. */
void aws_append_xml_text(struct buf *out, struct bytes text);
