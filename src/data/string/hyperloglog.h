/* HyperLogLogs in the format of Redis. A HyperLogLog is a string value, so clients can copy it
 * between servers with GET, SET, DUMP and RESTORE. The same additions in the same order give the
 * same bytes as in Redis.
 *
 *   value  := "HYLL" encoding:1 0:3 cached:le64 registers
 *   cached := the result of the last PFCOUNT; the highest bit is set when it is outdated
 *   dense  := encoding 0, 16384 registers of 6 bits, the first in the low bits of the first byte
 *   sparse := encoding 1, runs that cover all registers in order
 *   run    := 00nnnnnn            n + 1 registers that are 0
 *           | 01nnnnnn nnnnnnnn   the same, for up to 16384 registers
 *           | 1vvvvvnn            n + 1 registers that are v + 1
 *
 * Example: "HYLL" 01 000000 00..00 7f ff is empty: a run of 16384 zeros.
 *
 * The hash of an element is MurmurHash64A. Its low 14 bits select a register. The rank of the
 * element is the position, from 1, of the lowest set bit among the other 50 bits; each register
 * keeps the highest rank.
 *
 * The bytes may come from a client (L11). Functions that read registers return HLL_DAMAGED or false
 * if the runs do not cover all registers exactly.
 *
 * Sources: Flajolet and others, "HyperLogLog", 2007; Ertl, "New cardinality estimation algorithms
 * for HyperLogLog sketches", 2017, section 2.4 (the estimator); redis.io/docs/data-types
 * (format) */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

enum {
    HLL_INDEX_BITS = 14,
    HLL_REGISTERS = 1 << HLL_INDEX_BITS,
    HLL_RANK_MAX = 64 - HLL_INDEX_BITS + 1, /* the highest rank of any hash */
    HLL_HEADER_SIZE = 16,
    HLL_DENSE_SIZE = HLL_HEADER_SIZE + HLL_REGISTERS * 6 / 8,
    HLL_SPARSE_SIZE_MAX = HLL_HEADER_SIZE + 2 * HLL_REGISTERS, /* a longer value is damaged */
};

enum hll_result { HLL_UNCHANGED, HLL_CHANGED, HLL_DAMAGED };

/* Returns true if the header and the size are valid; does not check the runs. O(1). All functions
 * below require a value that has passed this check. */
bool hll_is_valid(struct bytes value);

bool hll_is_sparse(struct bytes value);

/* Appends the bytes of an empty HyperLogLog. */
void hll_init(struct buf *value);

/* Adds an element. A sparse value becomes dense if it would grow beyond sparse_size_max bytes or
 * contain a rank above 32. If the function returns HLL_CHANGED, it has also marked the cached count
 * as outdated. If it returns HLL_DAMAGED, the value is unchanged. */
enum hll_result hll_add(struct buf *value, struct bytes element, size_t sparse_size_max);

/* Raises one register to `rank` (1 to 63) if its value is lower. The other parameters and the
 * result are those of hll_add. */
enum hll_result hll_raise_register(struct buf *value, uint32_t index, uint8_t rank,
                                   size_t sparse_size_max);

/* Converts a sparse value to the dense encoding. If the value is damaged, returns false and leaves
 * it unchanged. */
MUST_USE bool hll_make_dense(struct buf *value);

/* Merges a HyperLogLog into `registers`: raises each register to its rank in `value` if this rank
 * is higher. Returns false if the value is damaged; the contents of `registers` are then
 * undefined. */
MUST_USE bool hll_merge(struct bytes value, uint8_t registers[static HLL_REGISTERS]);

/* Estimates from the registers how many distinct elements were added. */
uint64_t hll_estimate(const uint8_t registers[static HLL_REGISTERS]);

/* Reads the cached count. Returns false if it is outdated. */
bool hll_get_cached_count(struct bytes value, uint64_t *count);
void hll_set_cached_count(struct buf *value, uint64_t count);
void hll_invalidate_cached_count(struct buf *value);

/* Consecutive registers with equal values, as a sparse value stores them. */
struct hll_run {
    uint32_t registers;
    uint8_t rank; /* value of all its registers */
    uint8_t size; /* size of the run in bytes */
};

/* Reads the next run of a sparse value. *at is the offset of the run, HLL_HEADER_SIZE for the first
 * call. Returns false at the end and for a truncated run. */
bool hll_next_run(struct bytes value, size_t *at, struct hll_run *run);

/* ---- hashing ---- */

/* The register of an element, and the rank that the element has there. */
struct hll_place {
    uint32_t index;
    uint8_t rank;
};

/* Returns the register and the rank of an element, which depend only on its hash. */
struct hll_place hll_register_of_element(struct bytes element);
