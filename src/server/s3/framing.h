/* Decodes aws-chunked, a second framing inside that of HTTP:
 *
 *   body    := chunk* last trailer* CRLF
 *   chunk   := size:hex [";chunk-signature=" digits] CRLF bytes CRLF
 *   last    := the first line of a chunk with the size 0
 *   trailer := name ":" value CRLF          the last one may be x-amz-trailer-signature
 *
 * Each signature covers its bytes and the previous signature, which at first is the request's. */
#pragma once

#include "server/aws/signature.h"

struct framing;

/* is_signed: the chunks have signatures. They are verified unless `signature` is NULL. Copies the
 * arguments. */
struct framing *framing_new(bool is_signed, const struct aws_signature *signature,
                            const struct aws_signing_key *key);
void framing_free(struct framing *framing); /* NULL is legal */

/* Appends the content of any bytes (L11), however they are split. It appends the bytes of a chunk
 * before their signature is verified. Both functions set `error` with aws_refuse when they fail. */
MUST_USE bool framing_decode(struct framing *framing, struct bytes input, struct buf *out,
                             struct buf *error);

/* To be called after the last byte. Sets the trailer, which is empty if there is none. */
MUST_USE bool framing_finish(struct framing *framing, struct http_header *trailer,
                             struct buf *error);
