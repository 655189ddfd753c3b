/* The steps `switch` and `abort`. */
#pragma once

#include "migration.h"

MUST_USE bool switch_run(struct migration *migration);
MUST_USE bool switch_abort(struct migration *migration);
