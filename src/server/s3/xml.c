#include "server/s3/xml.h"

#include <expat.h>
#include <time.h>

#include "base/util/assert.h"
#include "base/util/hash.h"
#include "base/util/number.h"
#include "base/util/utf8.h"
#include "server/aws/text.h"

/* These limits bound the time of the event loop. Expat enters each name into a table, and reads all
 * attributes of a tag before it calls a handler. */
enum { NODES_MAX = 120 * 1000, DEPTH_MAX = 8, NAMES_MAX = 48, TAG_DISTANCE_MAX = 16 << 10 };

/* The nodes lie in the order of their start tags. */
struct xml_node {
    const uint8_t *texts; /* is set when the document is complete */
    uint32_t name_at, name_size, text_at, text_size;
    uint32_t next; /* the distance to the next sibling; 0: there is none */
    bool has_children;
};

struct reader {
    XML_Parser parser;
    struct xml_document *document;
    size_t depth;
    /* At each level: the open node, or the last one that was closed; SIZE_MAX: there is none. */
    size_t last[DEPTH_MAX + 1];
    uint64_t name_hashes[NAMES_MAX]; /* of the different names of elements and attributes */
    size_t name_count, node_count;   /* Attributes count as nodes. */
    bool is_refused;
};

static struct xml_node *node_at(const struct xml_document *document, size_t index)
{
    return (struct xml_node *)(void *)document->nodes.data + index;
}

static size_t count_nodes(const struct xml_document *document)
{
    return document->nodes.size / sizeof(struct xml_node);
}

/* Expat may call further handlers afterwards. */
static void refuse(struct reader *reader)
{
    reader->is_refused = true;
    (void)XML_StopParser(reader->parser, XML_FALSE);
}

static bool count_name(struct reader *reader, const char *name)
{
    uint64_t hash = hash_bytes(bytes_of_string(name), 0);
    size_t at = 0;
    while (at < reader->name_count && reader->name_hashes[at] != hash)
        at++;
    if (at == NAMES_MAX || reader->node_count++ == NODES_MAX)
        return false;
    reader->name_hashes[at] = hash;
    reader->name_count += at == reader->name_count;
    return true;
}

static void begin_element(void *context, const XML_Char *name, const XML_Char **attributes)
{
    struct reader *reader = context;
    struct xml_document *document = reader->document;
    size_t index = count_nodes(document);
    bool fits = !reader->is_refused && reader->depth < DEPTH_MAX && count_name(reader, name);
    for (; fits && *attributes != NULL; attributes += 2)
        fits = count_name(reader, *attributes);
    if (!fits) {
        refuse(reader);
        return;
    }
    const char *colon = strrchr(name, ':');
    struct xml_node node = {.name_at = (uint32_t)document->text.size};
    buf_append_string(&document->text, colon == NULL ? name : colon + 1);
    node.text_at = (uint32_t)document->text.size;
    node.name_size = node.text_at - node.name_at;
    buf_append(&document->nodes, bytes_of(&node, sizeof(node)));
    size_t previous = reader->last[reader->depth];
    if (previous != SIZE_MAX)
        node_at(document, previous)->next = (uint32_t)(index - previous);
    if (reader->depth > 0)
        node_at(document, reader->last[reader->depth - 1])->has_children = true;
    reader->last[reader->depth++] = index;
    reader->last[reader->depth] = SIZE_MAX;
}

static void end_element(void *context, const XML_Char *name)
{
    (void)name;
    struct reader *reader = context;
    reader->depth -= !reader->is_refused;
}

static void add_text(void *context, const XML_Char *text, int size)
{
    struct reader *reader = context;
    if (reader->is_refused || reader->depth == 0)
        return;
    struct xml_node *node = node_at(reader->document, reader->last[reader->depth - 1]);
    if (node->has_children)
        return;
    buf_append(&reader->document->text, bytes_of(text, (size_t)size));
    node->text_size += (uint32_t)size;
}

static void begin_doctype(void *context, const XML_Char *name, const XML_Char *system,
                          const XML_Char *public, int has_subset)
{
    (void)name, (void)system, (void)public, (void)has_subset;
    refuse(context);
}

/* No tag has a second '<', except in UTF-16, where it also has zero bytes. */
static bool has_short_tags(struct bytes xml)
{
    bool are_short = memchr(xml.data, 0, xml.size) == NULL;
    while (are_short && xml.size > 0)
        are_short = bytes_take_until(&xml, '<').size <= TAG_DISTANCE_MAX;
    return are_short;
}

const struct xml_node *xml_read(struct xml_document *document, struct bytes xml, const char *root)
{
    struct reader reader = {
        .parser = XML_ParserCreate(NULL), .document = document, .last = {SIZE_MAX}};
    ASSERT(reader.parser != NULL && xml.size <= INT32_MAX && document->nodes.size == 0);
    XML_SetUserData(reader.parser, &reader);
    XML_SetElementHandler(reader.parser, begin_element, end_element);
    XML_SetCharacterDataHandler(reader.parser, add_text);
    XML_SetStartDoctypeDeclHandler(reader.parser, begin_doctype);
    bool is_valid =
        xml.size > 0 && has_short_tags(xml) &&
        XML_Parse(reader.parser, (const char *)xml.data, (int)xml.size, XML_TRUE) == XML_STATUS_OK;
    XML_ParserFree(reader.parser);
    for (size_t i = 0; i < count_nodes(document); i++)
        node_at(document, i)->texts = buf_reserve(&document->text, 1) - document->text.size;
    return is_valid && xml_is(node_at(document, 0), root) ? node_at(document, 0) : NULL;
}

void xml_document_free(struct xml_document *document)
{
    buf_free(&document->nodes);
    buf_free(&document->text);
}

const struct xml_node *xml_first_child(const struct xml_node *node)
{
    return node != NULL && node->has_children ? node + 1 : NULL;
}

const struct xml_node *xml_next_sibling(const struct xml_node *node)
{
    return node != NULL && node->next > 0 ? node + node->next : NULL;
}

const struct xml_node *xml_child(const struct xml_node *node, const char *name)
{
    XML_FOR_EACH(at, node) {
        if (xml_is(at, name))
            return at;
    }
    return NULL;
}

struct bytes xml_name(const struct xml_node *node)
{
    return node == NULL ? (struct bytes){0}
                        : bytes_of(node->texts + node->name_at, node->name_size);
}

struct bytes xml_text(const struct xml_node *node)
{
    return node == NULL
               ? (struct bytes){0}
               : bytes_of(node->texts + node->text_at, node->has_children ? 0 : node->text_size);
}

bool xml_has_only(const struct xml_node *node, const char *names)
{
    XML_FOR_EACH(at, node) {
        if (!aws_is_in_list(xml_name(at), names))
            return false;
    }
    return true;
}

/* ---- writing ---- */

void xml_begin_document(struct buf *out, const char *root)
{
    buf_printf(out, "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<%s%s>", root,
               strcmp(root, "Error") == 0 ? ""
                                          : " xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"");
}

void xml_open(struct buf *out, const char *name)
{
    buf_append_u8(out, '<');
    buf_append_string(out, name);
    buf_append_u8(out, '>');
}

void xml_close(struct buf *out, const char *name)
{
    buf_append(out, BYTES_LITERAL("</"));
    buf_append_string(out, name);
    buf_append_u8(out, '>');
}

void xml_append_key(struct buf *out, struct bytes key)
{
    for (size_t at = 0; (at = utf8_skip_plain_words(key, at)) < key.size;) {
        struct bytes rest = bytes_skip(key, at);
        size_t size = utf8_character_size(rest);
        if (size == 0 || utf8_xml_character_size(rest) > 0) {
            at += size == 0 ? 1 : size;
            continue;
        }
        aws_append_xml_text(out, bytes_of(key.data, at));
        /* Beside control characters, only U+FFFE and U+FFFF are forbidden. */
        buf_printf(out, "&#x%X;", size == 1 ? rest.data[0] : 0xfffeu | (rest.data[2] & 1u));
        key = bytes_skip(rest, size);
        at = 0;
    }
    aws_append_xml_text(out, key);
}

void xml_put_text(struct buf *out, const char *name, struct bytes text)
{
    xml_open(out, name);
    aws_append_xml_text(out, text);
    xml_close(out, name);
}

void xml_put_string(struct buf *out, const char *name, const char *text)
{
    xml_put_text(out, name, bytes_of_string(text));
}

void xml_put_number(struct buf *out, const char *name, uint64_t number)
{
    char digits[NUMBER_INTEGER_SIZE_MAX];
    xml_put_text(out, name, bytes_of(digits, number_format_u64(digits, number)));
}

void xml_put_bool(struct buf *out, const char *name, bool value)
{
    xml_put_string(out, name, value ? "true" : "false");
}

void xml_put_time(struct buf *out, const char *name, int64_t time_ms)
{
    char text[40];
    struct tm parts;
    size_t size = gmtime_r(&(time_t){time_ms / 1000}, &parts) == NULL
                      ? 0
                      : strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%S.000Z", &parts);
    xml_put_text(out, name, bytes_of(text, size));
}
