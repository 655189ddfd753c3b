#include "exec/state/read.h"

#include "exec/state/state.h"

bool exec_begin_read(struct exec_shard *es, struct store_read *read, job_fn *done)
{
    if (shard_read_begin(es->shard, read)) {
        read->job.done = done;
        if (worker_submit(es->exec->readers, &read->job))
            return true;
        (void)shard_read_end(es->shard, read);
    }
    store_read_fini(read);
    return false;
}
