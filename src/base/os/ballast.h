/* A file that only reserves disk space. On a full disk the file is deleted, so that the server can
 * write the little that it needs to continue. Nothing depends on the existence of the file. */
#pragma once

#include <stdint.h>

/* Creates the file, or changes its size to `size` bytes. Returns the size that it has then; 0:
 * there is no file. It does not grow if the disk has no room, or if the file system cannot reserve
 * space. Blocks. */
uint64_t ballast_resize(const char *path, uint64_t size);

void ballast_delete(const char *path); /* deletes the file if it exists */

uint64_t ballast_size(const char *path); /* size of the file; 0: there is none */
