/* Functions that the geo commands share. They parse and reply units, coordinates and distances. */
#pragma once

#include "commands/core/call.h"
#include "commands/geo/geo_math.h"

/* Parses a unit of length ("m", "km", "ft" or "mi"). *metres becomes its length in metres. If the
 * unit is invalid, replies an error and returns false. */
bool geo_parse_unit(struct call *c, int at, double *metres);
/* Parses two arguments, longitude and latitude. If they are invalid, replies an error and returns
 * false. */
bool geo_parse_point(struct call *c, int at, struct geo_point *point);
void geo_reply_distance(struct call *c, double distance); /* with 4 decimal places */
void geo_reply_point(struct call *c, struct geo_point point);
