// SPDX-License-Identifier: MIT
/* ashlar-sdr */
#include <limits.h>
#include <malloc.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/gate.h"
#include "common/base/log.h"
#include "common/io/host/daemon.h"
#include "common/io/host/endpoint.h"
#include "common/io/host/notify.h"
#include "common/io/host/sock.h"
#include "common/io/host/state_file.h"
#include "common/io/probe.h"
#include "common/tls/data_support.h"
#include "sdr/shell/daemon.h"

#define TICK_MS 50
#define HEARTBEAT_MS 250
#define TRUST_POLL_MS 2000
#define STOP_MS 3000
#define LOCK_WAIT_MS 5000
#define MMAP_THRESHOLD_BYTES (128 << 10)

static const struct ash_option options[] = {
	{"mdm", "LIST", .help = "MDM addresses (default $ASHLAR_MDM)"},
	{"listen", "IP[:PORT]", .help = "address for the daemons of peer clusters",
	 .fallback = "127.0.0.1:7611"},
	{"advertise", "HOST[:PORT]", .help = "address at which peers reach it (default --listen)"},
	{"name", "NAME", .help = "name in status and events (default: the host name)"},
	{"state-dir", "DIR", .help = "for the cluster credentials and MDM addresses",
	 .fallback = "/var/lib/ashlar/sdr"},
	{0},
};

static const struct ash_program program = {
	"ashlar-sdr",
	"usage: ashlar-sdr [OPTIONS]\n\n"
	"Replicates volumes to and from peer clusters, and runs scheduled backups. One daemon per\n"
	"cluster is active; any other takes over when that one fails.\n",
	NULL, .options = options};

static bool is_wildcard(const struct ash_endpoint *at)
{
	static const uint8_t any6[16], any4[16] = {[10] = 0xff, [11] = 0xff};

	return !memcmp(at->ip, any6, sizeof(any6)) || !memcmp(at->ip, any4, sizeof(any4));
}

static struct ash_error configure(struct sdr_daemon *d, struct ash_endpoint *ret_listen)
{
	static char host[HOST_NAME_MAX + 1] = "sdr", address[SDR_ADDRESS_BYTES];
	struct ash_error err = ash_error_ok();

	if (ash_endpoint_parse(ash_daemon_setting("listen"), SDR_DEFAULT_PORT, ret_listen, &err))
		return ash_error_make(ASH_E_USAGE, "--listen: %s", err.message);
	if (!ash_daemon_setting("advertise") && (is_wildcard(ret_listen) || !ret_listen->port))
		return ash_error_make(ASH_E_USAGE, "--listen %s needs --advertise",
				      ash_daemon_setting("listen"));
	gethostname(host, sizeof(host) - 1);
	d->name = ash_daemon_setting("name") ? ash_daemon_setting("name") : host;
	d->address = ash_daemon_setting("advertise")
			     ? ash_daemon_setting("advertise")
			     : ash_endpoint_text(ret_listen, address, sizeof(address));
	d->mdms = ash_daemon_setting("mdm");
	d->state_dir = ash_daemon_setting("state-dir");
	ash_crypto_random(d->guid, sizeof(d->guid));
	err = ash_name_check("--name", d->name);
	err.code = ash_failed(&err) ? ASH_E_USAGE : ASH_OK;
	return err;
}

static struct ash_error open_state_dir(const char *path, int *ret_lock)
{
	const struct ash_state_dir dir = {.path = path, .flag = "--state-dir", .mode = 0700};
	struct ash_error err = ash_state_open(&dir);
	char credentials[ASH_STATE_PATH_BYTES];

	/* The data client has no option for them. */
	snprintf(credentials, sizeof(credentials), "%s/" ASH_CREDENTIALS_FILE, path);
	setenv("ASHLAR_CREDENTIALS", credentials, 1);
	return ash_failed(&err) ? err : ash_state_lock(&dir, "lock", LOCK_WAIT_MS, ret_lock);
}

static void run_until_signal(struct sdr_daemon *d, int listener, int signals)
{
	struct pollfd fds[] = {{.fd = signals, .events = POLLIN},
			       {.fd = listener, .events = POLLIN}};
	uint64_t heartbeat_ns = 0;

	while (!fds[0].revents) {
		int fd = fds[1].revents
				 ? accept4(listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC)
				 : -1;

		if (ash_clock_ns() >= heartbeat_ns) {
			sdr_daemon_refresh(d);
			heartbeat_ns = ash_clock_ns() + HEARTBEAT_MS * SDR_MS;
		}
		sdr_supervise(d);
		if (fd >= 0)
			sdr_accept(d, fd);
		/* After a failed accept, the listener would be readable again at once. */
		fds[1].events = fds[1].revents && fd < 0 ? 0 : POLLIN;
		poll(fds, 2, TICK_MS);
	}
}

/* Nothing is lost by an abrupt end, so a task that waits for the MDM is not waited for. */
static void stop(struct sdr_daemon *d)
{
	uint64_t deadline_ns = ash_clock_ns() + STOP_MS * SDR_MS;

	ash_notify("STOPPING=1");
	while (!sdr_deactivate(d)) {
		if (ash_clock_ns() >= deadline_ns)
			_exit(0);
		poll(NULL, 0, TICK_MS);
	}
	ash_mgmt_thread_stop(d->mdm);
}

static struct ash_error serve(void)
{
	static const struct ash_mgmt_trust_poll trust_poll = {"system", TRUST_POLL_MS,
							      TRUST_POLL_MS, .anonymous = true};
	static struct sdr_daemon d = {.lock = PTHREAD_MUTEX_INITIALIZER,
				      .refreshing = PTHREAD_MUTEX_INITIALIZER};
	struct ash_mgmt_opts opts = {.role = "cli", .name = "ashlar-sdr", .kind = ASH_ID_SDR};
	ash_auto_close int lock = -1, listener = -1, signals = -1;
	struct ash_endpoint at;
	struct ash_error err = configure(&d, &at);
	uint16_t port;

	ash_daemon_block_signals();
	signals = ash_daemon_signal_fd();
	if (!ash_failed(&err))
		err = open_state_dir(d.state_dir, &lock);
	if (!ash_failed(&err)) /* a standby must not learn at takeover that it has no io_uring */
		err = ash_reactor_probe();
	if (ash_failed(&err))
		return err;
	listener = ash_sock_listen(&at, &port, &err);
	if (listener < 0)
		return err;
	ash_list_init(&d.tasks);
	opts.mdms = d.mdms;
	opts.state_dir = d.state_dir;
	opts.missing_features = ash_data_tls_supported() ? 0 : ASH_GATE_ENCRYPTION;
	d.mdm = ash_mgmt_thread_start(&opts, &trust_poll, &err);
	if (!d.mdm)
		return err;
	ash_log(ASH_LOG_NOTICE, "event=sdr_ready name=%s address=%s", d.name, d.address);
	ash_notify("READY=1");
	run_until_signal(&d, listener, signals);
	stop(&d);
	return ash_error_ok();
}

int main(int argc, char **argv)
{
	/* Returns the buffers of a transfer to the system, instead of to one thread's arena. */
	mallopt(M_MMAP_THRESHOLD, MMAP_THRESHOLD_BYTES);
	return ash_daemon_main(&program, argc, argv, serve);
}
