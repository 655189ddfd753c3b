#include "ops/import/mailbox.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/util/mem.h"
#include "base/util/stable_array.h"

bool mailbox_init(struct mailbox *mailbox, int loop_fd)
{
    int fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (fd < 0)
        return false;
    *mailbox = (struct mailbox){.slots = stable_array_new(SHARD_SET_MAX, sizeof(*mailbox->slots)),
                                .slot_map = mem_alloc(sizeof(*mailbox->slot_map)),
                                .loop_fd = loop_fd,
                                .thread_fd = fd};
    return true;
}

static void clear_slots(struct mailbox *mailbox)
{
    for (uint32_t shard = 0; shard < mailbox->count; shard++) {
        buf_free(&mailbox->slots[shard].batch);
        buf_free(&mailbox->slots[shard].versions);
        buf_free(&mailbox->slots[shard].reply);
        mailbox->slots[shard].state = SLOT_IDLE;
    }
}

void mailbox_fini(struct mailbox *mailbox)
{
    if (mailbox->slots == NULL)
        return;
    clear_slots(mailbox);
    stable_array_free(mailbox->slots);
    mem_free(mailbox->slot_map);
    (void)close(mailbox->thread_fd);
}

bool mailbox_reset(struct mailbox *mailbox, const struct slot_map *slot_map)
{
    for (uint32_t shard = 0; shard < mailbox->count; shard++) {
        if (mailbox->slots[shard].state == SLOT_SENT)
            return false;
    }
    clear_slots(mailbox);
    *mailbox->slot_map = *slot_map;
    mailbox->count = slot_map_table(slot_map)->shard_count;
    mailbox->order = MAILBOX_CONTINUE;
    return true;
}

void mailbox_give_order(struct mailbox *mailbox, enum mailbox_order order)
{
    if ((int)order <= mailbox->order)
        return;
    mailbox->order = (int)order;
    (void)eventfd_write(mailbox->thread_fd, 1);
}

void mailbox_answer(struct mailbox *mailbox, uint32_t shard, struct bytes reply)
{
    struct mailbox_slot *slot = &mailbox->slots[shard];
    ASSERT(slot->state == SLOT_SENT);
    buf_clear(&slot->reply);
    buf_append(&slot->reply, reply);
    slot->state = SLOT_ANSWERED;
    (void)eventfd_write(mailbox->thread_fd, 1);
}

void mailbox_request(struct mailbox *mailbox, uint32_t shard)
{
    ASSERT(mailbox->slots[shard].state == SLOT_IDLE);
    mailbox->slots[shard].state = SLOT_REQUESTED;
    (void)eventfd_write(mailbox->loop_fd, 1);
}

void mailbox_wait(struct mailbox *mailbox, int fd, short events, int timeout_ms)
{
    struct pollfd watched[] = {{.fd = mailbox->thread_fd, .events = POLLIN},
                               {.fd = fd, .events = events}};
    eventfd_t count;
    if (poll(watched, COUNT_OF(watched), timeout_ms) > 0 && watched[0].revents != 0)
        (void)eventfd_read(mailbox->thread_fd, &count);
}
