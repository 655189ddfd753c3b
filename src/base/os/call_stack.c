#include "base/os/call_stack.h"

#include <dlfcn.h>
#include <fcntl.h>
#include <link.h>
#include <stdint.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>
#include <unwind.h>

enum { FRAMES_MAX = 64 };

struct frames {
    const char *addresses[FRAMES_MAX];
    int count;
};

/* The symbol table of the program. All zero: there is none, because the file was stripped. */
struct symbols {
    const ElfW(Sym) * all;
    size_t count;
    const char *names;
};

/* The file stays mapped, because the process ends. The kernel has executed the file, so its headers
 * are valid. /proc/self/exe names this file even if an upgrade has replaced it. But it names
 * the dynamic loader if that was the command, as in the archive of `make dist`. */
static struct symbols map_symbols(void)
{
    struct stat status;
    bool is_loader_command = getauxval(AT_BASE) == 0;
    const char *path = is_loader_command ? (const char *)getauxval(AT_EXECFN) : "/proc/self/exe";
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || fstat(fd, &status) != 0)
        return (struct symbols){0};
    const char *file = mmap(NULL, (size_t)status.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
    (void)close(fd);
    if (file == MAP_FAILED)
        return (struct symbols){0};
    const ElfW(Ehdr) *header = (const void *)file;
    const ElfW(Shdr) *sections = (const void *)(file + header->e_shoff);
    for (size_t i = 0; i < header->e_shnum; i++) {
        if (sections[i].sh_type == SHT_SYMTAB)
            return (struct symbols){.all = (const void *)(file + sections[i].sh_offset),
                                    .count = sections[i].sh_size / sizeof(ElfW(Sym)),
                                    .names = file + sections[sections[i].sh_link].sh_offset};
    }
    return (struct symbols){0};
}

static const char *find_function(const struct symbols *symbols, uintptr_t offset)
{
    for (size_t i = 0; i < symbols->count; i++) {
        const ElfW(Sym) *symbol = &symbols->all[i];
        if (ELF64_ST_TYPE(symbol->st_info) == STT_FUNC &&
            offset - symbol->st_value < symbol->st_size)
            return symbols->names + symbol->st_name;
    }
    return NULL;
}

static void log_frame(struct log *log, const struct symbols *symbols, int number,
                      const char *address)
{
    static const char in_program = 0;
    Dl_info info, program;
    if (dladdr(address, &info) == 0 || dladdr(&in_program, &program) == 0) {
        log_write(log, LOG_LEVEL_WARNING, "Crash: #%d ? (%p)", number, (const void *)address);
        return;
    }
    /* Only a program that was linked with -no-pie has absolute addresses in its file. */
    const ElfW(Ehdr) *header = info.dli_fbase;
    uintptr_t offset = (uintptr_t)address - (header->e_type == ET_EXEC ? 0 : (uintptr_t)header);
    bool is_program = info.dli_fbase == program.dli_fbase;
    const char *name = is_program ? find_function(symbols, offset) : info.dli_sname;
    const char *slash = strrchr(info.dli_fname, '/');
    log_write(log, LOG_LEVEL_WARNING, "Crash: #%d %s (%s+0x%zx)", number, name == NULL ? "?" : name,
              slash == NULL ? info.dli_fname : slash + 1, (size_t)offset);
}

/* The callback of the compiler's unwinder. backtrace(3) uses the same one, but musl lacks it. */
static _Unwind_Reason_Code add_frame(struct _Unwind_Context *context, void *argument)
{
    struct frames *frames = argument;
    const char *address = (const char *)_Unwind_GetIP(context);
    if (address == NULL || frames->count == FRAMES_MAX)
        return _URC_END_OF_STACK;
    frames->addresses[frames->count++] = address;
    return _URC_NO_REASON;
}

void call_stack_prepare(void)
{
    (void)_Unwind_Backtrace(add_frame, &(struct frames){0});
}

void call_stack_log(struct log *log, const void *first)
{
    struct frames frames = {0};
    (void)_Unwind_Backtrace(add_frame, &frames);
    int begin = frames.count - 1;
    while (begin > 0 && frames.addresses[begin] != first)
        begin--;
    struct symbols symbols = map_symbols();
    /* A return address is after its call, and may already belong to the next function. */
    for (int i = begin; i >= 0 && i < frames.count; i++)
        log_frame(log, &symbols, i - begin, frames.addresses[i] - (frames.addresses[i] != first));
}
