#include "commands/core/foreign_names.h"

static const char NAMES[] =
    "@array arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen "
    "armget armset arnext arop arring arscan arseek arset client|import-source "
    "cluster|cancelslotmigrations cluster|flushslot cluster|getslotmigrations "
    "cluster|migrateslots cluster|migration cluster|syncslots module|load module|loadex "
    "module|unload trimslots vadd vcard vdim vemb vgetattr vinfo vismember "
    "vlinks vrandmember vrange vrem vsetattr vsim ";

bool command_is_foreign(struct bytes name)
{
    for (struct bytes rest = bytes_of_string(NAMES); rest.size > 0;) {
        if (bytes_equal_nocase(bytes_take_until(&rest, ' '), name))
            return true;
    }
    return false;
}
