/* Writes the result of a subcommand as JSON. `name` is the name of a member, and NULL for an
 * element of an array and for the outermost object. */
#pragma once

#include <stdio.h>

#include "base/util/bytes.h"

/* Initialize only `to`. */
struct json {
    FILE *to;
    bool needs_comma;
    uint32_t depth;
};

/* bracket is '{' or '['. json_end takes the closing bracket, and ends the line after the outermost
 * object. */
void json_begin(struct json *json, const char *name, char bracket);
void json_end(struct json *json, char bracket);

void json_number(struct json *json, const char *name, uint64_t value);
void json_boolean(struct json *json, const char *name, bool value);
void json_text(struct json *json, const char *name, struct bytes value);
void json_string(struct json *json, const char *name, const char *value);
/* Writes an id as 16 hexadecimal digits, because many parsers cannot represent 64-bit integers. */
void json_hex(struct json *json, const char *name, uint64_t value);
