#include "exec/background/own_request.h"

#include "exec/background/background.h"

struct request *own_request_begin(struct exec *exec, struct own_request *own,
                                  const struct command *command, own_request_end_fn *end)
{
    ASSERT(!own->is_active);
    own_request_clear(own);
    own->name = bytes_of_string(command->name);
    own->request = (struct request){.command = command,
                                    .argv = &own->name,
                                    .argc = 1,
                                    .reply = {.out = &own->reply, .protocol = 3}};
    own->end = end;
    own->is_active = true;
    list_init(&own->link);
    list_push_back(&exec->background->own_requests, &own->link);
    return &own->request;
}

bool own_request_matches(const struct exec *exec, const struct request *request)
{
    const struct list *all = &exec->background->own_requests;
    for (struct list *at = all->next; at != all; at = at->next) {
        if (request == &CONTAINER_OF(at, struct own_request, link)->request)
            return true;
    }
    return false;
}

static void deactivate(struct own_request *own)
{
    if (own->is_active)
        list_remove(&own->link);
    own->is_active = false;
}

bool own_request_end(struct exec *exec, struct request *request)
{
    if (!own_request_matches(exec, request))
        return false;
    struct own_request *own = CONTAINER_OF(request, struct own_request, request);
    deactivate(own);
    if (own->end != NULL)
        own->end(exec, own);
    return true;
}

struct request *own_request_take(struct exec *exec)
{
    struct list *all = &exec->background->own_requests;
    if (list_is_empty(all))
        return NULL;
    struct own_request *own = CONTAINER_OF(all->next, struct own_request, link);
    deactivate(own);
    return &own->request;
}

void own_request_clear(struct own_request *own)
{
    deactivate(own);
    buf_free(&own->reply);
    buf_free(&own->request.result.unpublished);
}
