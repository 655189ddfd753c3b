/* Hashes of coordinates, distances, and the cells that cover a search area. See geo_math.h. */
#include "commands/geo/geo_math.h"

#include <math.h>

#include "base/util/assert.h"

#define EARTH_RADIUS_M 6372797.560856
#define RADIANS        (M_PI / 180.0)

bool geo_is_valid(struct geo_point point)
{
    return point.lon >= -GEO_LON_MAX && point.lon <= GEO_LON_MAX && point.lat >= -GEO_LAT_MAX &&
           point.lat <= GEO_LAT_MAX;
}

/* ---- hashes ---- */

/* Moves each bit i of the value to bit 2i. */
static uint64_t spread_bits(uint32_t value)
{
    uint64_t bits = value;
    bits = (bits | bits << 16) & 0x0000ffff0000ffff;
    bits = (bits | bits << 8) & 0x00ff00ff00ff00ff;
    bits = (bits | bits << 4) & 0x0f0f0f0f0f0f0f0f;
    bits = (bits | bits << 2) & 0x3333333333333333;
    return (bits | bits << 1) & 0x5555555555555555;
}

/* The inverse of spread_bits. */
static uint32_t gather_bits(uint64_t bits)
{
    bits &= 0x5555555555555555;
    bits = (bits | bits >> 1) & 0x3333333333333333;
    bits = (bits | bits >> 2) & 0x0f0f0f0f0f0f0f0f;
    bits = (bits | bits >> 4) & 0x00ff00ff00ff00ff;
    bits = (bits | bits >> 8) & 0x0000ffff0000ffff;
    return (uint32_t)(bits | bits >> 16);
}

/* Divides the range from -limit to limit into 2^step cells of equal size, and returns the index of
 * the cell that contains the value. */
static uint32_t cell_index(double value, double limit, int step)
{
    ASSERT(step >= 0 && step <= GEO_STEP_MAX);
    double share = (value + limit) / (2 * limit) * (double)(UINT64_C(1) << step);
    return (uint32_t)share;
}

/* Combines two cell indexes to a hash. Latitude has the even bits, longitude the odd ones. */
static uint64_t interleave(uint32_t lat, uint32_t lon)
{
    return spread_bits(lat) | spread_bits(lon) << 1;
}

static uint64_t encode_point(struct geo_point point, double lat_limit, int step)
{
    return interleave(cell_index(point.lat, lat_limit, step),
                      cell_index(point.lon, GEO_LON_MAX, step));
}

uint64_t geo_encode(struct geo_point point)
{
    ASSERT(geo_is_valid(point));
    return encode_point(point, GEO_LAT_MAX, GEO_STEP_MAX);
}

struct area {
    double lon_min, lon_max, lat_min, lat_max;
};

static struct area cell_area(uint32_t lat, uint32_t lon, int step)
{
    double cells = (double)(UINT64_C(1) << step);
    return (struct area){
        .lon_min = -GEO_LON_MAX + lon / cells * (2 * GEO_LON_MAX),
        .lon_max = -GEO_LON_MAX + (lon + 1.0) / cells * (2 * GEO_LON_MAX),
        .lat_min = -GEO_LAT_MAX + lat / cells * (2 * GEO_LAT_MAX),
        .lat_max = -GEO_LAT_MAX + (lat + 1.0) / cells * (2 * GEO_LAT_MAX),
    };
}

static double clamp_coordinate(double value, double limit)
{
    return value > limit ? limit : value < -limit ? -limit : value;
}

struct geo_point geo_decode(uint64_t hash)
{
    struct area area = cell_area(gather_bits(hash), gather_bits(hash >> 1), GEO_STEP_MAX);
    return (struct geo_point){
        .lon = clamp_coordinate((area.lon_min + area.lon_max) / 2, GEO_LON_MAX),
        .lat = clamp_coordinate((area.lat_min + area.lat_max) / 2, GEO_LAT_MAX),
    };
}

struct geo_point geo_decode_score(double score)
{
    /* The upper limit is larger than a hash of 52 bits, because longitude 180 and the maximum
     * latitude are in an additional cell after the last one. */
    static const double HASH_MAX = (double)(UINT64_C(1) << (2 * GEO_STEP_MAX + 2));
    return geo_decode((uint64_t)(score < 0 ? 0 : score > HASH_MAX ? HASH_MAX : score));
}

void geo_write_hash_text(struct geo_point point, char text[static GEO_HASH_TEXT_SIZE])
{
    static const char ALPHABET[] = "0123456789bcdefghjkmnpqrstuvwxyz";
    uint64_t bits = encode_point(point, 90.0, GEO_STEP_MAX);
    for (int i = 0; i < GEO_HASH_TEXT_SIZE; i++) {
        int used = 5 * (i + 1);
        /* 52 bits are enough for 10 characters; the last one is always '0'. */
        uint64_t index = used <= 52 ? bits >> (52 - used) & 31 : 0;
        text[i] = ALPHABET[index];
    }
}

/* ---- distances ---- */

static double lat_distance_m(double a, double b)
{
    return EARTH_RADIUS_M * fabs(b * RADIANS - a * RADIANS);
}

double geo_distance_m(struct geo_point a, struct geo_point b)
{
    double v = sin((b.lon * RADIANS - a.lon * RADIANS) / 2);
    if (v == 0.0)
        return lat_distance_m(a.lat, b.lat);
    double a_lat = a.lat * RADIANS, b_lat = b.lat * RADIANS;
    double u = sin((b_lat - a_lat) / 2);
    double share = u * u + cos(a_lat) * cos(b_lat) * v * v;
    return 2.0 * EARTH_RADIUS_M * asin(sqrt(share));
}

struct geo_shape geo_polygon(const struct geo_point *vertices, size_t count)
{
    double x = 0, y = 0, z = 0;
    for (size_t i = 0; i < count; i++) {
        double lon = vertices[i].lon * RADIANS, lat = vertices[i].lat * RADIANS;
        x += cos(lat) * cos(lon);
        y += cos(lat) * sin(lon);
        z += sin(lat);
    }
    struct geo_shape shape = {.vertices = vertices, .vertex_count = count};
    shape.center.lon = clamp_coordinate(atan2(y, x) / RADIANS, GEO_LON_MAX);
    shape.center.lat = atan2(z, hypot(x, y)) / RADIANS;
    for (size_t i = 0; i < count; i++)
        shape.width_m = fmax(shape.width_m, geo_distance_m(shape.center, vertices[i]));
    return shape;
}

/* A point is inside if a line from it to the east crosses an odd number of edges. */
static bool polygon_contains(const struct geo_shape *shape, struct geo_point point)
{
    bool is_inside = false;
    struct geo_point from = shape->vertices[shape->vertex_count - 1];
    for (size_t i = 0; i < shape->vertex_count; from = shape->vertices[i++]) {
        struct geo_point to = shape->vertices[i];
        if ((from.lat > point.lat) == (to.lat > point.lat))
            continue;
        double share = (point.lat - from.lat) / (to.lat - from.lat);
        is_inside ^= point.lon < from.lon + share * (to.lon - from.lon);
    }
    return is_inside;
}

bool geo_contains(const struct geo_shape *shape, struct geo_point point, double *distance_m)
{
    if (shape->vertices != NULL) {
        *distance_m = geo_distance_m(shape->center, point);
        return polygon_contains(shape, point);
    }
    if (!shape->is_box) {
        *distance_m = geo_distance_m(shape->center, point);
        return *distance_m <= shape->width_m;
    }
    /* A point with the latitude of `point` and the longitude of the centre, to measure the
     * horizontal distance. */
    struct geo_point across = {shape->center.lon, point.lat};
    if (lat_distance_m(point.lat, shape->center.lat) > shape->height_m / 2 ||
        geo_distance_m(point, across) > shape->width_m / 2)
        return false;
    *distance_m = geo_distance_m(shape->center, point);
    return true;
}

/* ---- covering a shape with cells ---- */

static struct area polygon_bounds(const struct geo_shape *shape)
{
    struct area bounds = {GEO_LON_MAX, -GEO_LON_MAX, GEO_LAT_MAX, -GEO_LAT_MAX};
    for (size_t i = 0; i < shape->vertex_count; i++) {
        struct geo_point vertex = shape->vertices[i];
        bounds = (struct area){fmin(bounds.lon_min, vertex.lon), fmax(bounds.lon_max, vertex.lon),
                               fmin(bounds.lat_min, vertex.lat), fmax(bounds.lat_max, vertex.lat)};
    }
    return bounds;
}

/* Returns the bounds of the shape in degrees. Near the poles, the same width in metres is more
 * degrees of longitude. */
static struct area shape_bounds(const struct geo_shape *shape)
{
    if (shape->vertices != NULL)
        return polygon_bounds(shape);
    double up_m = shape->is_box ? shape->height_m / 2 : shape->width_m;
    double side_m = shape->is_box ? shape->width_m / 2 : shape->width_m;
    double lat = up_m / EARTH_RADIUS_M / RADIANS;
    double far_lat = (fabs(shape->center.lat) + lat) * RADIANS;
    double shrink = far_lat >= M_PI / 2 ? 0 : cos(far_lat);
    double lon = shrink < 1e-9 ? 360 : side_m / EARTH_RADIUS_M / shrink / RADIANS;
    return (struct area){shape->center.lon - lon, shape->center.lon + lon, shape->center.lat - lat,
                         shape->center.lat + lat};
}

/* Returns true if the cell of the centre and its eight neighbours contain the whole area, except
 * for parts beyond the limits of the map. */
static bool cells_cover_area(const struct area *bounds, struct geo_point center, int step)
{
    uint32_t lat = cell_index(clamp_coordinate(center.lat, GEO_LAT_MAX), GEO_LAT_MAX, step);
    struct area cell = cell_area(lat, cell_index(center.lon, GEO_LON_MAX, step), step);
    double width = cell.lon_max - cell.lon_min, height = cell.lat_max - cell.lat_min;
    return cell.lat_max + height >= fmin(bounds->lat_max, GEO_LAT_MAX) &&
           cell.lat_min - height <= fmax(bounds->lat_min, -GEO_LAT_MAX) &&
           cell.lon_max + width >= bounds->lon_max && cell.lon_min - width <= bounds->lon_min;
}

/* Returns true if the cell of the point is at an edge of the map. */
static bool is_at_edge(struct geo_point point, int step)
{
    uint32_t last = (UINT32_C(1) << step) - 1;
    uint32_t lat = cell_index(clamp_coordinate(point.lat, GEO_LAT_MAX), GEO_LAT_MAX, step);
    uint32_t lon = cell_index(point.lon, GEO_LON_MAX, step);
    return lat == 0 || lat >= last || lon == 0 || lon >= last;
}

/* Returns the size of the cells for a search, as a step: the map has 2^step cells in each
 * direction. The sizes must be those of Redis, because the search examines one cell after the
 * other, so the order of an unsorted reply depends on them. At the equator, the width of a cell is
 * two to four times the radius. Cells are larger near the poles, where they are narrow, and at the
 * edges of the map. */
static int choose_cell_step(const struct geo_shape *shape, const struct area *bounds)
{
    const double half_equator_m = 20037726.37;
    double radius_m =
        shape->is_box ? hypot(shape->width_m / 2, shape->height_m / 2) : shape->width_m;
    int step = -1;
    for (; radius_m < half_equator_m && step < GEO_STEP_MAX; radius_m *= 2)
        step++;
    step -= (fabs(shape->center.lat) > 66) + (fabs(shape->center.lat) > 80);
    step = step < 1 ? 1 : step;
    if (step > 1 && is_at_edge(shape->center, step))
        step--;
    while (step > 1 && !cells_cover_area(bounds, shape->center, step))
        step--;
    return step;
}

static int add_cell(struct geo_range *ranges, int count, int64_t lat, int64_t lon, int step)
{
    uint64_t scale = UINT64_C(1) << (2 * (GEO_STEP_MAX - step));
    uint64_t from = interleave((uint32_t)lat, (uint32_t)lon) * scale;
    for (int i = 0; i < count; i++) {
        if (ranges[i].from == from)
            return count;
    }
    ASSERT(count < GEO_RANGES_MAX);
    ranges[count] = (struct geo_range){from, from + scale};
    return count + 1;
}

int geo_cover_shape(const struct geo_shape *shape, struct geo_range ranges[static GEO_RANGES_MAX])
{
    /* The centre and its neighbours in the order of Redis: centre, north, south, east, west, then
     * the corners. */
    static const struct {
        int8_t lat, lon;
    } around[] = {{0, 0}, {1, 0}, {-1, 0}, {0, 1}, {0, -1}, {1, 1}, {1, -1}, {-1, 1}, {-1, -1}};
    struct area bounds = shape_bounds(shape);
    int step = choose_cell_step(shape, &bounds), count = 0;
    int64_t cells = INT64_C(1) << step;
    int64_t lat = cell_index(clamp_coordinate(shape->center.lat, GEO_LAT_MAX), GEO_LAT_MAX, step);
    int64_t lon = cell_index(shape->center.lon, GEO_LON_MAX, step);
    for (size_t i = 0; i < COUNT_OF(around); i++) {
        int64_t y = lat + around[i].lat, x = lon + around[i].lon;
        if (y >= 0 && y <= cells) /* the map wraps around in longitude, but not in latitude */
            count = add_cell(ranges, count, y, (x + cells) % cells, step);
    }
    /* Points with longitude 180 are in an additional column of cells after the last one. */
    for (int64_t y = lat - 1; y <= lat + 1 && (lon == 0 || lon + 1 >= cells); y++) {
        if (y >= 0 && y <= cells)
            count = add_cell(ranges, count, y, cells, step);
    }
    return count;
}
