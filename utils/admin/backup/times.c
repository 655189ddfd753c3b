#include "times.h"

#include <string.h>
#include <time.h>

#include "base/util/number.h"

#define SECOND_US UINT64_C(1000000)
#define DIGITS    "0123456789"

/* Reads a number of at most digits_max digits, and moves *text past it. */
static bool read_number(const char **text, size_t digits_max, uint64_t *out)
{
    size_t size = strspn(*text, DIGITS);
    *text += size;
    return size <= digits_max && number_parse_u64(bytes_of(*text - size, size), out);
}

static uint64_t read_decimals_us(const char **text)
{
    uint64_t sum_us = 0;
    if (**text != '.' || strspn(*text + 1, DIGITS) == 0)
        return 0;
    ++*text;
    for (uint64_t unit_us = SECOND_US / 10; unit_us > 0 && strspn(*text, DIGITS) > 0; unit_us /= 10)
        sum_us += (uint64_t)(*(*text)++ - '0') * unit_us;
    return sum_us;
}

static bool parse_date(const char *text, uint64_t *out_us)
{
    struct tm fields = {0}, zone = {0};
    const char *rest = strptime(text, "%Y-%m-%dT%H:%M:%S", &fields);
    if (rest == NULL)
        return false;
    uint64_t decimals_us = read_decimals_us(&rest);
    rest = strptime(rest, "%z", &zone);
    int day = fields.tm_mday;
    time_t seconds = timegm(&fields) - zone.tm_gmtoff;
    /* timegm turns February 30 into a day of March. */
    if (rest == NULL || *rest != '\0' || seconds < 0 || fields.tm_mday != day)
        return false;
    *out_us = (uint64_t)seconds * SECOND_US + decimals_us;
    return true;
}

bool parse_time(const char *text, uint64_t *out_us)
{
    if (strchr(text, 'T') != NULL)
        return parse_date(text, out_us);
    uint64_t seconds;
    if (!read_number(&text, 12, &seconds))
        return false;
    uint64_t decimals_us = read_decimals_us(&text);
    if (*text == '\0')
        *out_us = seconds * SECOND_US + decimals_us;
    return *text == '\0';
}

bool parse_duration(const char *text, uint64_t *out_us)
{
    static const struct {
        const char *name;
        uint64_t size_us;
    } units[] = {{"ms", 1000},
                 {"s", SECOND_US},
                 {"m", 60 * SECOND_US},
                 {"h", 3600 * SECOND_US},
                 {"d", 86400 * SECOND_US}};
    uint64_t count;
    if (!read_number(&text, 7, &count) || count == 0)
        return false;
    for (size_t i = 0; i < sizeof(units) / sizeof(*units); i++) {
        if (strcmp(text, units[i].name) == 0) {
            *out_us = count * units[i].size_us;
            return true;
        }
    }
    return false;
}
