#include "ops/admin/process.h"

#include <stdio.h>
#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "base/codec/hex.h"
#include "base/codec/redis_version.h"
#include "base/os/service.h"
#include "base/util/prng.h"

#define TEXT_OF(number)  #number
#define VERSION(a, b, c) TEXT_OF(a) "." TEXT_OF(b) "." TEXT_OF(c)
#define COMPILER_VERSION VERSION(__GNUC__, __GNUC_MINOR__, __GNUC_PATCHLEVEL__)

void process_init(struct process *process, const struct cluster_state *cluster, uint64_t seed)
{
    struct prng prng = prng_init(seed);
    *process = (struct process){.cluster = cluster};
    for (int i = 0; i < RUN_ID_SIZE; i++)
        process->run_id[i] = hex_digit(prng_below(&prng, 16));
}

/* ---- the process ---- */

struct process_values {
    const char *mode, *os, *supervised, *run_id, *executable, *config_file;
    int64_t id, port, hz;
    uint64_t time_us, uptime_s, uptime_days, lru_clock;
    bool has_io_threads;
};

#define AT(member) METRIC_AT(struct process_values, member)
static const struct metric server_rows[] = {
    {"redis_version", METRIC_TEXT, UNIT_NONE, METRIC_IS(REDIS_VERSION),
     "The version of Redis whose commands are implemented."},
    {"quoin_version", METRIC_TEXT, UNIT_NONE, METRIC_IS(QUOIN_VERSION), "The version of Quoin."},
    {"redis_git_sha1", METRIC_FIXED, UNIT_NONE, METRIC_IS("00000000"),
     "Quoin is not built from the sources of Redis."},
    {"redis_git_dirty", METRIC_FIXED, UNIT_NONE, METRIC_IS("0"),
     "Quoin is not built from the sources of Redis."},
    {"redis_build_id", METRIC_FIXED, UNIT_NONE, METRIC_IS("0"),
     "Quoin is not built from the sources of Redis."},
    {"redis_mode", METRIC_TEXT, UNIT_NONE, AT(mode),
     "The protocol for clients: standalone or cluster."},
    {"os", METRIC_TEXT, UNIT_NONE, AT(os), "The operating system."},
    {"arch_bits", METRIC_FIXED, UNIT_NONE, METRIC_IS("64"), "Quoin runs only on 64-bit machines."},
    {"monotonic_clock", METRIC_FIXED, UNIT_NONE, METRIC_IS("POSIX clock_gettime"),
     "The clock for durations."},
    {"multiplexing_api", METRIC_FIXED, UNIT_NONE, METRIC_IS("epoll"), "How the event loop waits."},
    {"atomicvar_api", METRIC_FIXED, UNIT_NONE, METRIC_IS("c11-builtin"),
     "How threads share variables."},
    {"gcc_version", METRIC_TEXT, UNIT_NONE, METRIC_IS(COMPILER_VERSION),
     "The version of the compiler."},
    {"process_id", METRIC_GAUGE, UNIT_NONE, AT(id), "The id of the process."},
    {"process_supervised", METRIC_TEXT, UNIT_NONE, AT(supervised),
     "The service manager: no, systemd or upstart."},
    {"run_id", METRIC_TEXT, UNIT_NONE, AT(run_id), "A random id that changes with each start."},
    {"tcp_port", METRIC_GAUGE, UNIT_NONE, AT(port), "The port for clients."},
    {"server_time_usec", METRIC_GAUGE, UNIT_MICROSECONDS, AT(time_us), "The time since 1970."},
    {"uptime_in_seconds", METRIC_GAUGE, UNIT_SECONDS, AT(uptime_s), "Time since the start."},
    {"uptime_in_days", METRIC_HUMAN, UNIT_DAYS, AT(uptime_days), "Time since the start."},
    {"hz", METRIC_GAUGE, UNIT_PER_SECOND, AT(hz), "The directive hz."},
    {"configured_hz", METRIC_GAUGE, UNIT_PER_SECOND, AT(hz), "The directive hz."},
    {"lru_clock", METRIC_GAUGE, UNIT_SECONDS, AT(lru_clock),
     "The lower 24 bits of the time since 1970."},
    {"executable", METRIC_TEXT, UNIT_NONE, AT(executable), "The path of the program."},
    {"config_file", METRIC_TEXT, UNIT_NONE, AT(config_file), "The path of the configuration file."},
    {"io_threads_active", METRIC_GAUGE, UNIT_FLAG, AT(has_io_threads),
     "Whether helper threads read and write the sockets of clients."},
    {0},
};
#undef AT

#define AT(member) METRIC_AT(struct config, member)
static const struct metric cluster_rows[] = {
    {"cluster_enabled", METRIC_GAUGE, UNIT_FLAG, AT(cluster_enabled),
     "The directive cluster-enabled."},
    {0},
};
#undef AT

static void collect_process(void *context, struct metric_output *out)
{
    static const char *const managers[] = {
        [SERVICE_NONE] = "no", [SERVICE_SYSTEMD] = "systemd", [SERVICE_UPSTART] = "upstart"};
    const struct process *process = context;
    const struct cluster_state *cluster = process->cluster;
    const struct config *config = cluster->config;
    struct utsname system;
    char path[512], os[sizeof(system)] = "? ? ?";
    if (uname(&system) == 0)
        (void)snprintf(os, sizeof(os), "%s %s %s", system.sysname, system.release, system.machine);
    ssize_t size = readlink("/proc/self/exe", path, sizeof(path) - 1);
    path[size > 0 ? size : 0] = '\0';
    uint64_t uptime_s = (cluster->now->boot_us - cluster->start_us) / 1000000;
    struct process_values values = {
        .mode = config->cluster_enabled ? "cluster" : "standalone",
        .os = os,
        .supervised = managers[service_find_manager(config->supervised)],
        .run_id = process->run_id,
        .executable = path,
        .config_file = config->path == NULL ? "" : config->path,
        .id = getpid(),
        .port = config->port != 0 ? config->port : config->tls_port,
        .hz = config->hz < 1     ? 1
              : config->hz > 500 ? 500
                                 : config->hz, /* as in Redis */
        .time_us = cluster->now->wall_us,
        .uptime_s = uptime_s,
        .uptime_days = uptime_s / 86400,
        .lru_clock = cluster->now->wall_us / 1000000 & 0xffffff,
        .has_io_threads = config->io_threads > 1,
    };
    metrics_put(out, &values);
}

static void collect_config(void *context, struct metric_output *out)
{
    const struct process *process = context;
    metrics_put(out, process->cluster->config);
}

/* ---- listeners ---- */

struct listener_values {
    const char *name, *bind, *port;
};

#define AT(member) METRIC_AT(struct listener_values, member)
static const struct metric listener_rows[] = {
    {"name", METRIC_TEXT, UNIT_NONE, AT(name), "The kind of the sockets: tcp, unix or tls."},
    {"bind", METRIC_TEXT, UNIT_NONE, AT(bind), "The addresses, or the path of the Unix socket."},
    {"port", METRIC_TEXT, UNIT_NONE, AT(port), "The port."},
    {0},
};
#undef AT

/* As in Redis, the field "bind" is repeated for each address. */
static void put_listener(struct metric_output *out, const char *number, const char *name,
                         const struct config_list *bind, int64_t port)
{
    struct buf addresses = {0};
    if (port == 0)
        return;
    for (size_t i = 0; i < bind->count; i++)
        buf_printf(&addresses, "%s%s", i == 0 ? "" : ",bind=", bind->items[i]);
    buf_append_u8(&addresses, 0);
    struct metric_number port_text = metric_number((uint64_t)port);
    struct listener_values values = {name, bind->count == 0 ? NULL : (const char *)addresses.data,
                                     port_text.text};
    metrics_put_object(out, number, NULL, &values);
    buf_free(&addresses);
}

/* Each kind of listener has the number that it has in Redis. */
static void collect_listeners(void *context, struct metric_output *out)
{
    const struct process *process = context;
    const struct config *config = process->cluster->config;
    put_listener(out, "0", "tcp", &config->bind, config->port);
    if (config->unixsocket[0] != 0)
        metrics_put_object(out, "1", NULL,
                           &(struct listener_values){"unix", config->unixsocket, NULL});
    put_listener(out, "2", "tls", &config->bind, config->tls_port);
}

/* ---- processor time ---- */

struct cpu_time {
    double system, user;
};

struct cpu_values {
    struct cpu_time self, children, thread;
};

#define AT(member) METRIC_ROUNDED_AT(struct cpu_values, member, 6)
static const struct metric cpu_rows[] = {
    {"used_cpu_sys", METRIC_COUNTER, UNIT_SECONDS, AT(self.system),
     "Processor time in the kernel."},
    {"used_cpu_user", METRIC_COUNTER, UNIT_SECONDS, AT(self.user),
     "Processor time in the program."},
    {"used_cpu_sys_children", METRIC_COUNTER, UNIT_SECONDS, AT(children.system),
     "Processor time of child processes in the kernel."},
    {"used_cpu_user_children", METRIC_COUNTER, UNIT_SECONDS, AT(children.user),
     "Processor time of child processes in their programs."},
    {"used_cpu_sys_main_thread", METRIC_COUNTER, UNIT_SECONDS, AT(thread.system),
     "Processor time of the event loop in the kernel."},
    {"used_cpu_user_main_thread", METRIC_COUNTER, UNIT_SECONDS, AT(thread.user),
     "Processor time of the event loop in the program."},
    {0},
};
#undef AT

static double to_seconds(struct timeval time)
{
    return (double)time.tv_sec + (double)time.tv_usec / 1e6;
}

static struct cpu_time measure_cpu_time(int who)
{
    struct rusage usage = {0};
    (void)getrusage(who, &usage);
    return (struct cpu_time){to_seconds(usage.ru_stime), to_seconds(usage.ru_utime)};
}

static void collect_cpu(void *context, struct metric_output *out)
{
    (void)context;
    metrics_put(out, &(struct cpu_values){.self = measure_cpu_time(RUSAGE_SELF),
                                          .children = measure_cpu_time(RUSAGE_CHILDREN),
                                          .thread = measure_cpu_time(RUSAGE_THREAD)});
}

/* ---- disk traffic ---- */

struct disk_values {
    uint64_t read, written;
};

#define AT(member) METRIC_AT(struct disk_values, member)
static const struct metric disk_rows[] = {
    {"disk_read_bytes", METRIC_COUNTER, UNIT_BYTES, AT(read),
     "Bytes that the process has read from disks, and not from the page cache."},
    {"disk_written_bytes", METRIC_COUNTER, UNIT_BYTES, AT(written),
     "Bytes that the process has written to disks, in whole pages."},
    {0},
};
#undef AT

static void collect_disk(void *context, struct metric_output *out)
{
    enum { RUSAGE_BLOCK_SIZE = 512 }; /* on Linux, whatever the device */
    (void)context;
    struct rusage usage = {0};
    (void)getrusage(RUSAGE_SELF, &usage);
    metrics_put(out,
                &(struct disk_values){.read = (uint64_t)usage.ru_inblock * RUSAGE_BLOCK_SIZE,
                                      .written = (uint64_t)usage.ru_oublock * RUSAGE_BLOCK_SIZE});
}

void process_add_metrics(struct process *process, struct metrics *metrics)
{
    static const struct metric_table tables[] = {
        {.section = SECTION_SERVER, .rows = server_rows, .collect = collect_process},
        {.section = SECTION_SERVER,
         .rows = listener_rows,
         .collect = collect_listeners,
         .object = "listener",
         .labels = {{.name = "listener", .prefix = "listener"}}},
        {.section = SECTION_CPU, .rows = cpu_rows, .collect = collect_cpu},
        {.section = SECTION_SCRAPED, .rows = disk_rows, .collect = collect_disk},
        {.section = SECTION_CLUSTER, .rows = cluster_rows, .collect = collect_config},
    };
    metrics_add_all(metrics, tables, COUNT_OF(tables), process);
}
