#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/util/permutation.h"
#include "base/util/prng.h"

static void a_permutation_has_an_inverse_and_keeps_zero_and_the_upper_bits(void **state)
{
    (void)state;
    struct prng prng = prng_init(1);
    for (unsigned bits = 2; bits < 64; bits++) {
        for (int i = 0; i < 100; i++) {
            uint64_t key = prng_next(&prng), number = prng_next(&prng);
            uint64_t image = permutation_apply(key, bits, number), upper = number >> bits << bits;
            assert_int_equal(permutation_invert(key, bits, image), number);
            assert_int_equal(image >> bits, number >> bits);
            assert_int_equal(permutation_apply(key, bits, upper), upper);
        }
    }
}

static void each_bit_of_the_number_and_of_the_key_changes_half_of_the_image(void **state)
{
    (void)state;
    enum { BITS = 32, TRIES = 200 };
    struct prng prng = prng_init(2);
    for (unsigned bit = 0; bit < 64 + BITS; bit++) {
        uint64_t flip = UINT64_C(1) << bit % 64;
        int changed = 0;
        for (int i = 0; i < TRIES; i++) {
            uint64_t key = prng_next(&prng), number = prng_next(&prng);
            uint64_t other = bit < 64 ? permutation_apply(key ^ flip, BITS, number)
                                      : permutation_apply(key, BITS, number ^ flip);
            changed += __builtin_popcountll(permutation_apply(key, BITS, number) ^ other);
        }
        assert_in_range(changed, TRIES * (BITS / 2 - 1), TRIES * (BITS / 2 + 1));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_permutation_has_an_inverse_and_keeps_zero_and_the_upper_bits),
        cmocka_unit_test(each_bit_of_the_number_and_of_the_key_changes_half_of_the_image),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
