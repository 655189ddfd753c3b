/* Declares `real.function`, the function of the C library that a preloaded library replaces. */
#pragma once

#include <dlfcn.h>

/* dlsym gives an object pointer; a union turns it into a function without breaking a rule of C. */
#define REAL(name, result, ...)                                                                    \
    union {                                                                                        \
        void *object;                                                                              \
        result (*function)(__VA_ARGS__);                                                           \
    } real = {.object = dlsym(RTLD_NEXT, name)}
