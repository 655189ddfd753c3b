/* Messages to the service manager that has started this process, systemd or upstart. For systemd,
 * this is the protocol of sd_notify(3), without its library. */
#pragma once

#include <stdbool.h>

#include "base/util/assert.h"

enum service_manager { SERVICE_NONE = 0, SERVICE_SYSTEMD = 1, SERVICE_UPSTART = 2 };

/* Returns the service manager that waits for a message from this process, if the set `accepted`
 * contains it; otherwise SERVICE_NONE. systemd sets the variable NOTIFY_SOCKET, upstart
 * UPSTART_JOB. */
enum service_manager service_find_manager(int accepted);

/* Sends a message such as "READY=1" to systemd. Returns false with errno if it cannot be sent. */
MUST_USE bool service_notify(const char *message);

/* Stops this process until upstart continues it. An upstart job with "expect stop" is ready when
 * its process has stopped itself. */
void service_stop_for_upstart(void);
