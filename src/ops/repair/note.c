#include "ops/repair/note.h"

#include <limits.h>
#include <pwd.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/os/path.h"
#include "base/util/mem.h"
#include "ops/repair/files.h"

/* The tool runs as the user of the server, so only sudo knows the person. */
static void append_user(struct buf *out)
{
    const char *person = getenv("SUDO_USER");
    const struct passwd *account = getpwuid(getuid());
    if (person != NULL || account != NULL)
        buf_append_string(out, person != NULL ? person : account->pw_name);
    else
        buf_printf(out, "%u", (unsigned)getuid());
}

bool repair_note_write(struct disk *disk, const char *dir, uint64_t wall_us,
                       const char *const *words, struct buf *error)
{
    char machine[HOST_NAME_MAX + 1] = "";
    (void)gethostname(machine, sizeof(machine) - 1);
    struct buf note = {0};
    buf_printf(&note, "%llu%c", (unsigned long long)wall_us, 0);
    append_user(&note);
    buf_printf(&note, "%c%s%c", 0, machine, 0);
    for (; *words != NULL; words++)
        buf_printf(&note, "%s%c", *words, 0);
    char *path = path_new(dir, REPAIR_NOTE_FILE);
    bool is_ok = repair_check(disk_replace_file(disk, dir, path, buf_bytes(&note)), path, error);
    mem_free(path);
    buf_free(&note);
    return is_ok;
}
