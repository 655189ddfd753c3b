/* The checksums of objects, against their published check values and a model with single bits. */
#include "data/bucket/checksum.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/codec/hex.h"
#include "base/util/prng.h"

/* The polynomials as their standards print them: the highest power comes first, and is left out. */
static const struct crc {
    enum checksum_algorithm algorithm;
    int width;
    uint64_t polynomial;
} CRCS[] = {
    {CHECKSUM_CRC32, 32, 0x04c11db7},
    {CHECKSUM_CRC32C, 32, 0x1edc6f41},
    {CHECKSUM_CRC64NVME, 64, 0xad93d23594c93659},
};

static struct checksum compute_by_bits(const struct crc *crc, struct bytes bytes)
{
    struct checksum result = {.algorithm = crc->algorithm};
    uint64_t remainder = UINT64_MAX;
    for (size_t i = 0; i < 8 * bytes.size; i++) {
        uint64_t byte = bytes.data[i / 8];
        bool divides = ((remainder >> (crc->width - 1) ^ byte >> i % 8) & 1) != 0;
        remainder = remainder << 1 ^ (divides ? crc->polynomial : 0);
    }
    for (int bit = 0; bit < crc->width; bit++)
        result.value[bit / 8] |= (uint8_t)((~remainder >> bit & 1) << (7 - bit % 8));
    return result;
}

static struct checksum compute(enum checksum_algorithm algorithm, struct bytes bytes, size_t split)
{
    struct checksummer *checksummer = checksummer_new(algorithm);
    checksummer_add(checksummer, bytes_of(bytes.data, split));
    checksummer_add(checksummer, bytes_skip(bytes, split));
    struct checksum result = checksummer_finish(checksummer);
    checksummer_free(checksummer);
    return result;
}

static void expect_equal(struct checksum a, struct checksum b)
{
    assert_int_equal(a.algorithm, b.algorithm);
    assert_memory_equal(a.value, b.value, CHECKSUM_SIZE_MAX);
}

static void fill(uint8_t *out, size_t size)
{
    struct prng prng = prng_init(size);
    for (size_t i = 0; i < size; i++)
        out[i] = (uint8_t)prng_next(&prng);
}

/* The values are those of Greg Cook's catalogue of CRCs, and of the examples for FIPS 180. */
static void each_algorithm_has_its_published_check_value(void **state)
{
    (void)state;
    static const char *const cases[][3] = {
        {"crc32", "123456789", "cbf43926"},
        {"Crc32c", "123456789", "e3069283"},
        {"CRC64NVME", "123456789", "ae8b14860a799888"},
        {"sha1", "abc", "a9993e364706816aba3e25717850c26c9cd0d89d"},
        {"sha256", "abc", "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct checksum wanted = {.algorithm =
                                      checksum_find_algorithm(bytes_of_string(cases[i][0]))};
        assert_true(
            hex_parse(bytes_of_string(cases[i][2]), wanted.value, checksum_size(wanted.algorithm)));
        expect_equal(compute(wanted.algorithm, bytes_of_string(cases[i][1]), 1), wanted);
    }
    assert_int_equal(checksum_find_algorithm(BYTES_LITERAL("crc64")), CHECKSUM_NONE);
    assert_null(checksummer_new(CHECKSUM_NONE));
}

static void a_crc_equals_the_model_for_each_size_and_split(void **state)
{
    (void)state;
    uint8_t data[8192];
    fill(data, sizeof(data));
    for (const struct crc *crc = CRCS; crc < CRCS + COUNT_OF(CRCS); crc++) {
        for (size_t size = 0; size <= 26; size++) {
            const struct bytes bytes = bytes_of(data + size, size);
            for (size_t split = 0; split <= size; split++)
                expect_equal(compute(crc->algorithm, bytes, split), compute_by_bits(crc, bytes));
        }
        const struct bytes all = bytes_of(data, sizeof(data));
        expect_equal(compute(crc->algorithm, all, 0), compute_by_bits(crc, all));
    }
}

static void joined_crcs_equal_the_crc_of_the_joined_bytes(void **state)
{
    (void)state;
    static const size_t sizes[] = {0, 5, 5, 5, 0, 1, 4097, 4097, 255, 0};
    uint8_t data[9000];
    fill(data, sizeof(data));
    for (const struct crc *crc = CRCS; crc < CRCS + COUNT_OF(CRCS); crc++) {
        struct crc_joiner joiner = {0};
        for (size_t i = 0, end = 0; i < COUNT_OF(sizes); i++) {
            const struct checksum next = compute_by_bits(crc, bytes_of(data + end, sizes[i]));
            crc_joiner_add(&joiner, &next, sizes[i]);
            end += sizes[i];
            expect_equal(joiner.whole, compute_by_bits(crc, bytes_of(data, end)));
        }
    }
}

/* Such parts are too large for the model. Joining is associative, whatever the CRCs are. */
static void a_part_above_4_gib_joins_like_its_five_fifths(void **state)
{
    (void)state;
    const uint64_t fifth_size = UINT64_C(1) << 30;
    for (const struct crc *crc = CRCS; crc < CRCS + COUNT_OF(CRCS); crc++) {
        const struct checksum fifth = compute_by_bits(crc, BYTES_LITERAL("any"));
        struct crc_joiner in_steps = {.whole = compute_by_bits(crc, BYTES_LITERAL("first"))};
        struct crc_joiner at_once = in_steps, part = {0};
        for (int i = 0; i < 5; i++) {
            crc_joiner_add(&in_steps, &fifth, fifth_size);
            crc_joiner_add(&part, &fifth, fifth_size);
        }
        crc_joiner_add(&at_once, &part.whole, 5 * fifth_size);
        expect_equal(at_once.whole, in_steps.whole);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_algorithm_has_its_published_check_value),
        cmocka_unit_test(a_crc_equals_the_model_for_each_size_and_split),
        cmocka_unit_test(joined_crcs_equal_the_crc_of_the_joined_bytes),
        cmocka_unit_test(a_part_above_4_gib_joins_like_its_five_fifths),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
