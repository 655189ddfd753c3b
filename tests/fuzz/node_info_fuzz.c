/* Parses any bytes as the description of another node, and judges a cluster with this node. No
 * assertion may fail. */
#include "base/util/mem.h"
#include "ops/observe/findings.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { SHARDS = 2, FINDINGS_MAX = 64 };

static void judge(struct bytes text)
{
    struct survey *survey = mem_zero(sizeof(*survey));
    for (uint64_t i = 0; i < 2; i++) {
        survey->nodes[i].view = (struct member_state){.member.node = i + 1, .role = "voter"};
        node_info_parse(&survey->nodes[survey->count++].info, text, SHARDS);
    }
    survey->self = &survey->nodes[0];
    struct findings findings = findings_of(survey);
    ASSERT(findings.count <= FINDINGS_MAX);
    findings_free(&findings);
    for (size_t i = 0; i < survey->count; i++)
        node_info_fini(&survey->nodes[i].info);
    mem_free(survey);
}

/* Random bytes rarely form the names of fields, so each byte also selects a piece of INFO. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const pieces[] = {
        "\r\n",        "\nshard0:",  "\nshard1", "\nshard2",   "_peer1:", "_peer", "\nsnapshot1:",
        "\ndb0:keys=", "\nsick:",    ":",        ",",          "=",       "1",     "99999999999",
        "role=leader", "behind_ms=", "term=",    "rows=lost,", "to=",     "none",
    };
    struct buf text = {0};
    for (size_t i = 0; i < size; i++)
        buf_append_string(&text, pieces[data[i] % COUNT_OF(pieces)]);
    judge(bytes_of(data, size));
    judge(buf_bytes(&text));
    buf_free(&text);
    return 0;
}
