/* What FUNCTION LOAD needs from exec. */
#pragma once

#include "exec/state/request.h"

/* Finds the library that has a function with this name. *library is the name of the library, which
 * is valid until a library changes. */
bool library_find_by_function(struct exec *exec, struct bytes name, struct bytes *library);

/* For FUNCTION LOAD: compiles a library and runs its code once. Appends the library to `data` in
 * the form of its catalog entry (commands/lua/library.h). Returns false and writes the reason to
 * `error` if the code is invalid. May suspend the task. REQUIRES: the command runs on a fiber
 * (RUN_SUSPENDS). */
bool library_check_code(struct exec *exec, struct bytes code, struct buf *data, struct buf *error);
