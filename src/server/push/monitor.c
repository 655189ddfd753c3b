#include "server/push/monitor.h"

#include "base/util/words.h"
#include "server/session/session.h"

void monitor_show_command(struct monitors *monitors, const struct exec_inner *shown)
{
    struct buf line = {0};
    char peer[NET_ADDRESS_TEXT_SIZE];
    session_format_peer_address(shown->session, peer);
    buf_printf(&line, "+%llu.%06llu [%d %s]",
               (unsigned long long)(monitors->sessions->now.wall_us / 1000000),
               (unsigned long long)(monitors->sessions->now.wall_us % 1000000), shown->database,
               shown->in_script ? "lua" : peer);
    for (int i = 0; i < shown->argc; i++) {
        buf_append_u8(&line, ' ');
        words_append_ascii(&line, shown->argv[i]);
    }
    buf_append_string(&line, "\r\n");
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &monitors->all) {
        struct session *monitor = CONTAINER_OF(at, struct session, monitor_link);
        bool is_muted = monitor->reply_mode == REPLY_OFF || monitor->reply_mode == REPLY_SKIP;
        if (!is_muted && !monitor->is_closing_soon && !monitor->is_closing)
            session_push_message(monitor, buf_bytes(&line),
                                 shown->seen.index == 0 ? NULL : &shown->seen);
    }
    buf_free(&line);
}

void monitor_stop(struct session *session)
{
    list_remove(&session->monitor_link);
}

void monitor_start(struct monitors *monitors, struct session *session)
{
    if (list_is_empty(&session->monitor_link))
        list_push_back(&monitors->all, &session->monitor_link);
}

void monitors_init(struct monitors *monitors, struct sessions *sessions)
{
    monitors->sessions = sessions;
    list_init(&monitors->all);
}
