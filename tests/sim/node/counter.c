#include "counter.h"

#include <stdio.h>

#include "cluster.h"

/* The value was committed at this time or before, by this log entry or an earlier one. */
struct sighting {
    uint64_t value, us, index;
};

void counter_init(struct counter *counter, const struct cluster *cluster, uint32_t shard)
{
    *counter = (struct counter){.shard = shard};
    for (uint32_t number = 0;; number++) {
        (void)snprintf(counter->key, sizeof(counter->key), "counter%u", number % 1000000);
        if (splits_final_shard(cluster, slot_of_key(NULL, bytes_of_string(counter->key))) == shard)
            return;
    }
}

void counter_fini(struct counter *counter)
{
    buf_free(&counter->sightings);
    buf_free(&counter->results);
}

static uint64_t find_value(const struct counter *counter, uint64_t before_us, uint64_t index_max)
{
    struct sighting sighting;
    for (size_t end = counter->sightings.size; end > 0; end -= sizeof(sighting)) {
        memcpy(&sighting, counter->sightings.data + end - sizeof(sighting), sizeof(sighting));
        if (sighting.us < before_us && sighting.index <= index_max)
            return sighting.value;
    }
    return 0;
}

uint64_t counter_value_before(const struct counter *counter, uint64_t us)
{
    return find_value(counter, us, UINT64_MAX);
}

uint64_t counter_value_up_to(const struct counter *counter, uint64_t index)
{
    return find_value(counter, UINT64_MAX, index);
}

void counter_note_read(struct counter *counter, struct cluster *cluster, uint64_t value)
{
    if (value > counter->sent)
        cluster_violation(cluster, "%s is %llu after %llu increments", counter->key,
                          (unsigned long long)value, (unsigned long long)counter->sent);
    struct sighting sighting = {value, cluster->now_us, cluster->facts[counter->shard].last};
    if (value > counter_value_before(counter, UINT64_MAX))
        buf_append(&counter->sightings, bytes_of(&sighting, sizeof(sighting)));
}

void counter_note_increment(struct counter *counter, struct cluster *cluster, uint64_t value)
{
    counter_note_read(counter, cluster, value);
    while (counter->results.size <= value)
        buf_append_u8(&counter->results, 0);
    if (counter->results.data[value] != 0)
        cluster_violation(cluster, "an update of %s is lost: two increments have the result %llu",
                          counter->key, (unsigned long long)value);
    counter->results.data[value] = 1;
}
