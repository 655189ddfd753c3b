/* Writes the call stack of the calling thread to the log, for the report of a crash
 * (base/os/crash.h). The names of the program's own functions come from the symbol table of its
 * file, so they include static functions. A function that the compiler has inlined appears under
 * the name of its caller. On a fiber, the stack ends at the first function of the fiber. */
#pragma once

#include "base/util/log.h"

/* Initialises the unwinder, which may take locks at its first use. To be called at the start. */
void call_stack_prepare(void);

/* Writes one line for each function, with the file and the offset that addr2line needs. The list
 * begins at the instruction `first`, or with the caller if `first` is not on the stack. Allocates
 * no memory. */
void call_stack_log(struct log *log, const void *first);
