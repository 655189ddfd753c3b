/* Planted bugs of the archive, which the crash matrix must detect. They are compiled only with
 * -DDURABLE_STEPS, never into a server. */
#pragma once

enum archive_mutant {
    ARCHIVE_MUTANT_none = 0,
    ARCHIVE_MUTANT_mark_does_not_wait, /* L3: The log is compacted without regard to the archive. */
    ARCHIVE_MUTANT_file_is_not_synced,
    ARCHIVE_MUTANT_name_is_not_synced,
    ARCHIVE_MUTANT_COUNT,
};

#ifdef DURABLE_STEPS
extern int archive_mutant_planted; /* defined by the test */
#define ARCHIVE_MUTANT(name) (archive_mutant_planted == ARCHIVE_MUTANT_##name)
#else
#define ARCHIVE_MUTANT(name) false
#endif
