/* Writes metrics in the format of Redis's INFO. A table without labels has one line for each row. A
 * table with labels has one line for each object:
 *
 *   expired_keys:12
 *   shard0_peer2:state=replicate,lag=0
 *
 * Rows that have no value are omitted. Texts are not escaped. */
#pragma once

#include "base/metrics/metrics.h"
#include "base/util/buf.h"

/* Appends the sections that the arguments of INFO name, with their headings. Without arguments,
 * appends the default sections. Unknown words are ignored. */
void metrics_append_info(const struct metrics *metrics, const struct metric_audience *audience,
                         const struct bytes *words, int count, struct buf *out);

/* Appends the lines of one section without a heading. If `label` is not NULL, appends only the
 * objects whose first label has this name and this value. */
void metrics_append_section(const struct metrics *metrics, enum metric_section section,
                            const char *label, const char *value, struct buf *out);

/* Returns whether these arguments of INFO include the section. */
bool metrics_is_requested(enum metric_section section, const struct bytes *words, int count);

/* Returns the heading and the lines of a section in a text of metrics_append_info, or no bytes. */
struct bytes metrics_find_section(struct bytes info, enum metric_section section);
