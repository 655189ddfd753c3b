/* aws-port: one listener for all services of AWS that Quoin has. See README.md. */
#pragma once

#include "base/http/port.h"

struct aws_service;
struct gateway_context;

extern const struct http_port_kind aws_port_kind;

/* The functions of a struct gateway_kind (server/gateway/port.h). `services` is borrowed, has at
 * least one row, and ends with NULL. server/aws/routing.h explains what its order means. */
struct http_port *aws_open(const struct aws_service *const *services,
                           const struct gateway_context *context, struct buf *error);
void aws_close(struct http_port *port);
