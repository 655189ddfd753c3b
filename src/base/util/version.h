/* The versions of what nodes send to each other and write to disk. UPGRADES.md has the rules.
 *
 * A version is named after the first two numbers of the release that has introduced it, and is
 * encoded as major * 256 + minor. So a program can print versions that are newer than itself. */
#pragma once

#include <stdint.h>

enum {
    VERSION_0_1 = 1,
    VERSION_0_2 = 2,
    VERSION_0_3 = 3,
    VERSION_0_4 = 4,
    /* This program can read and write all versions of this range. */
    VERSION_OLDEST = VERSION_0_1,
    VERSION_NEWEST = VERSION_0_4,
};

/* For printf: "version " VERSION_FORMAT, VERSION_PARTS(version) */
#define VERSION_FORMAT         "%u.%u"
#define VERSION_PARTS(version) (unsigned)(version) / 256, (unsigned)(version) % 256

/* The versions that one node can work with. */
struct version_range {
    uint16_t required; /* The node refuses programs that do not know this version. */
    uint16_t newest;   /* the newest version that the program of the node knows */
};

static inline uint16_t version_min(uint16_t a, uint16_t b)
{
    return a < b ? a : b;
}

static inline uint16_t version_max(uint16_t a, uint16_t b)
{
    return a > b ? a : b;
}

/* Returns the newest version that both nodes can work with, or 0 if there is none. */
static inline uint16_t version_agree(struct version_range a, struct version_range b)
{
    uint16_t newest = version_min(a.newest, b.newest);
    return newest >= version_max(a.required, b.required) ? newest : 0;
}
