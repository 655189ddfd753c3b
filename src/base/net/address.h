/* Converts socket addresses to the text that INFO, CLIENT LIST and the log show: "127.0.0.1:6379",
 * "[::1]:6379", "/run/quoin.sock:0". */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <sys/socket.h>

/* The size of the text with its terminator. The longest text has a unix socket's path of 107
 * bytes. */
enum { NET_ADDRESS_TEXT_SIZE = 128 };

/* Writes an address as text. The text is "?:0" if the address has an unknown family. */
void net_format_address(const struct sockaddr_storage *address,
                        char text[static NET_ADDRESS_TEXT_SIZE]);

/* Returns whether the address belongs to this machine: 127.0.0.0/8, ::1 (also as ::ffff:127.x), or
 * a unix socket. */
bool net_address_is_loopback(const struct sockaddr_storage *address);
