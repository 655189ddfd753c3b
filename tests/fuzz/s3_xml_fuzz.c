/* Reads changed documents of S3, and the input itself. Tags and rules of CORS that were accepted
 * are written as a document that gives them again. The input also stands for damaged stored rules.
 * s3_protocol_fuzz.c has the documents that only an action reads. */
#include "base/util/utf8.h"
#include "changed_sample.h"
#include "server/s3/attributes.h"
#include "server/s3/cors.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool read_tags(const struct xml_node *root, struct buf *tags, struct buf *error)
{
    return attributes_read_tag_set(xml_child(root, "TagSet"), 2, tags, error);
}

static const struct kind {
    const char *root;
    bool (*read)(const struct xml_node *root, struct buf *pairs, struct buf *error);
    void (*write)(struct buf *xml, struct bytes pairs);
    const char *sample;
} KINDS[] = {
    {"Tagging", read_tags, attributes_put_tags,
     "<?xml version='1.0'?><s:Tagging xmlns:s='u'><TagSet> <Tag><Key>b &#43; \xc3\xa4 and "
     "more</Key>"
     "<Value><![CDATA[=some text=]]>&#x20ac;</Value></Tag><!-- c --><Tag><Value/><Key>a</Key></Tag>"
     "</TagSet><a><b><c><d><e><f><g/></f></e></d></c></b></a></s:Tagging>"},
    {"CORSConfiguration", cors_read_rules, cors_put_rules,
     "<CORSConfiguration><CORSRule><ID>&lt;any&#13;\n&amp; *</ID><AllowedMethod>PUT</AllowedMethod>"
     "<AllowedOrigin>http://*.example.org</AllowedOrigin><AllowedHeader>x-amz-*</AllowedHeader>"
     "<ExposeHeader>ETag&#10;</ExposeHeader><MaxAgeSeconds>3000</MaxAgeSeconds></CORSRule>"
     "<CORSRule><AllowedMethod>GET</AllowedMethod><AllowedOrigin>*</AllowedOrigin></CORSRule>"
     "</CORSConfiguration>"},
};

static void check_tree(const struct xml_node *node, int level)
{
    ASSERT(level <= 8 && utf8_is_valid(xml_name(node)) && utf8_is_valid(xml_text(node)));
    ASSERT(xml_first_child(node) == NULL || xml_text(node).size == 0);
    XML_FOR_EACH(child, node)
        check_tree(child, level + 1);
}

static bool read_pairs(const struct kind *kind, struct bytes xml, struct buf *pairs)
{
    struct xml_document document = {0};
    struct buf error = {0};
    const struct xml_node *root = xml_read(&document, xml, kind->root);
    check_tree(root, 1);
    bool is_valid = root != NULL && kind->read(root, pairs, &error);
    ASSERT(root == NULL || is_valid == (error.size == 0));
    xml_document_free(&document);
    buf_free(&error);
    return is_valid;
}

/* No rule can add a line of its own to a response. */
static void match_rules(struct bytes rules)
{
    const struct http_header headers[] = {
        {BYTES_LITERAL("Origin"), BYTES_LITERAL("http://a.example.org")},
        {BYTES_LITERAL("Access-Control-Request-Method"), BYTES_LITERAL("PUT")},
        {BYTES_LITERAL("Access-Control-Request-Headers"), BYTES_LITERAL("x-amz-a, ,X-Amz-B")},
    };
    const struct http_request request = {
        .method = "OPTIONS", .headers = headers, .header_count = COUNT_OF(headers)};
    struct buf lines = {0};
    bool is_permitted = cors_append_headers(&lines, rules, &request);
    ASSERT(is_permitted == (lines.size > 0));
    for (struct bytes rest = buf_bytes(&lines); rest.size > 0;) {
        struct bytes line = bytes_take_until(&rest, '\n');
        ASSERT(bytes_start_with(line, BYTES_LITERAL("Access-Control-")));
        ASSERT(memchr(line.data, '\r', line.size) == line.data + line.size - 1);
    }
    buf_free(&lines);
}

static void use_damaged_pairs(const struct kind *kind, struct bytes pairs)
{
    struct xml_document document = {0};
    struct buf xml = {0};
    kind->write(&xml, pairs);
    ASSERT(xml_read(&document, buf_bytes(&xml), kind->root) != NULL);
    match_rules(pairs);
    xml_document_free(&document);
    buf_free(&xml);
}

static bool check_document(const struct kind *kind, struct bytes xml, struct bytes damage)
{
    struct buf pairs = {0}, written = {0}, again = {0};
    bool is_valid = read_pairs(kind, xml, &pairs);
    if (is_valid) {
        kind->write(&written, buf_bytes(&pairs));
        ASSERT(read_pairs(kind, buf_bytes(&written), &again));
        ASSERT(bytes_equal(buf_bytes(&again), buf_bytes(&pairs)));
        match_rules(buf_bytes(&pairs));
    }
    if (pairs.size > 0 && damage.size >= SAMPLE_CHANGE_SIZE) {
        apply_change(&pairs, damage.data + damage.size - SAMPLE_CHANGE_SIZE, "\1\r\n*");
        use_damaged_pairs(kind, buf_bytes(&pairs));
    }
    buf_free(&pairs);
    buf_free(&written);
    buf_free(&again);
    return is_valid;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes input = bytes_of(data, size);
    /* A single change leaves the XML valid more often. */
    size_t changes_size = size > SAMPLE_CHANGE_SIZE && size % 4 > 0 ? SAMPLE_CHANGE_SIZE : size;
    for (const struct kind *kind = KINDS; kind < KINDS + COUNT_OF(KINDS); kind++) {
        struct buf xml = change_sample(kind->sample, "<>/&;*: \r", bytes_of(data, changes_size));
        bool is_valid = check_document(kind, buf_bytes(&xml), input);
        ASSERT(is_valid || size >= SAMPLE_CHANGE_SIZE);
        (void)check_document(kind, input, input);
        use_damaged_pairs(kind, input);
        buf_free(&xml);
    }
    return 0;
}
