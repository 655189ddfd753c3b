/* The struct of the component, and its routes. */
#pragma once

#include <pthread.h>

#include "base/http/port.h"
#include "base/http/server.h"
#include "server/web/tokens.h"
#include "server/web/web.h"

enum {
    WEB_CONNECTIONS_MAX = 128,
    /* Requests with a session. The other connections remain for /health and /ready. */
    WEB_CALLS_MAX = 96,
    WEB_BODY_MAX = 1024 * 1024,
    WEB_REPLIES_MAX = 64 * 1024 * 1024,
};

#define WEB_NO_STORE "Cache-Control: no-store\r\n"

struct web {
    const struct config *config;
    struct http_port port;
    struct web_node node; /* `server` is NULL unless the component is attached */
    size_t call_count;
    struct web_tokens tokens;
    /* The thread of the start. */
    pthread_t thread;
    int end_fd; /* an eventfd that ends the thread; -1: there is no thread */
    _Atomic(const char *) start_phase;
};

/* calls.c: the routes that need a login */
http_handler_fn web_handle_resp, web_handle_metrics, web_handle_login, web_handle_logout;
http_screen_fn web_screen_request;

/* files.c */
http_handler_fn web_handle_file;
