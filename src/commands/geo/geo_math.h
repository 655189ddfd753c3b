/* Coordinates as scores of a sorted set: 26 bits of longitude and of latitude, interleaved as in
 * Redis, so that neighbouring members mostly have neighbouring scores. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { GEO_STEP_MAX = 26, GEO_HASH_TEXT_SIZE = 11 };

#define GEO_LON_MAX 180.0
#define GEO_LAT_MAX 85.05112878 /* limit of the web Mercator projection */

struct geo_point {
    double lon, lat; /* degrees */
};

bool geo_is_valid(struct geo_point point);
uint64_t geo_encode(struct geo_point point); /* 52 bits; the point must be valid */
struct geo_point geo_decode(uint64_t hash);  /* returns the centre of the cell */

/* Converts the score of a member to coordinates. A score outside the range of hashes is treated as
 * the nearest valid one. */
struct geo_point geo_decode_score(double score);

double geo_distance_m(struct geo_point a, struct geo_point b); /* with the haversine formula */

/* Writes the standard geohash of the point, as GEOHASH replies it: 11 characters without a
 * terminator. Unlike scores, it covers all latitudes up to 90 degrees. */
void geo_write_hash_text(struct geo_point point, char text[static GEO_HASH_TEXT_SIZE]);

/* A search area: a circle with the radius width_m, a box around a point, or a polygon. */
struct geo_shape {
    struct geo_point center;
    double width_m, height_m;
    bool is_box;
    const struct geo_point *vertices; /* borrowed; NULL: the shape is no polygon */
    size_t vertex_count;
};

/* Returns the polygon with at least three valid vertices. Its edges are straight in longitude and
 * latitude, so none crosses longitude 180. Its centre is the mean of the vertices on the sphere. */
struct geo_shape geo_polygon(const struct geo_point *vertices, size_t count);

/* Returns true if the point is in the shape. *distance_m becomes its distance from the centre.
 * O(vertices). */
bool geo_contains(const struct geo_shape *shape, struct geo_point point, double *distance_m);

/* A range of hashes; `to` is not included. */
struct geo_range {
    uint64_t from, to;
};
enum { GEO_RANGES_MAX = 12 };

/* Computes ranges of hashes that together contain every point of the shape. Returns their
 * number. */
int geo_cover_shape(const struct geo_shape *shape, struct geo_range ranges[static GEO_RANGES_MAX]);
