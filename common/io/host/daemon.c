// SPDX-License-Identifier: MIT
#include "common/io/host/daemon.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/signalfd.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/units.h"
#include "common/io/host/memory.h"
#include "common/io/host/notify.h"

static struct ash_conf conf;
static sigset_t stop_signals;

int ash_daemon_main(const struct ash_program *program, int argc, char **argv,
		    struct ash_error (*run)(void))
{
	struct ash_error err;

	ash_log_init(program->name);
	err = ash_options_read(program, argc, argv, &conf);
	if (ash_failed(&err))
		err = ash_error_make(ASH_E_USAGE, "%s; see '%s --help'", err.message,
				     program->name);
	else if (!ash_options_inform(program, &conf))
		err = run();
	if (ash_failed(&err))
		fprintf(stderr, "%s: %s\n", program->name, err.message);
	ash_conf_done(&conf);
	return ash_code_exit(err.code);
}

const char *ash_daemon_setting(const char *name)
{
	return ash_conf_get(&conf, name, NULL);
}

const char *ash_daemon_setting_nth(const char *name, size_t index)
{
	return ash_conf_nth(&conf, name, index);
}

struct ash_error ash_daemon_seconds(const char *name, unsigned max_hours, uint64_t *ret_seconds)
{
	const char *text = ash_daemon_setting(name);
	struct ash_quantity q;

	if (ash_quantity_parse(text, ASH_UNIT_SECONDS, &q) || !q.value ||
	    q.value > max_hours * 3600ull)
		return ash_error_make(ASH_E_USAGE, "--%s %s: expected a time from 1s to %uh", name,
				      text, max_hours);
	*ret_seconds = q.value;
	return ash_error_ok();
}

void ash_daemon_block_signals(void)
{
	signal(SIGPIPE, SIG_IGN);
	sigemptyset(&stop_signals);
	sigaddset(&stop_signals, SIGINT);
	sigaddset(&stop_signals, SIGTERM);
	pthread_sigmask(SIG_BLOCK, &stop_signals, NULL);
}

int ash_daemon_signal_fd(void)
{
	return signalfd(-1, &stop_signals, SFD_CLOEXEC);
}

void ash_daemon_serve(unsigned pause_s, void (*turn)(void *arg), void *arg)
{
	ash_notify("READY=1");
	while (sigtimedwait(&stop_signals, NULL, &(struct timespec){.tv_sec = pause_s}) < 0)
		turn(arg);
	ash_notify("STOPPING=1");
}

void ash_daemon_choose_asserts(void)
{
	if (strcmp(getenv("ASHLAR_SLOW_ASSERTS") ?: "", "1") != 0)
		return;
	ash_slow_asserts = true;
	ash_log(ASH_LOG_NOTICE, "event=slow_asserts_enabled");
}

void ash_daemon_prepare_io(void)
{
	struct rlimit files;

	signal(SIGPIPE, SIG_IGN);
	ash_memory_secure(ASH_OOM_DAEMON);
	/* The usual soft limit of 1,024 is too low for a connection to each of many volumes. */
	if (getrlimit(RLIMIT_NOFILE, &files))
		return;
	files.rlim_cur = files.rlim_max;
	setrlimit(RLIMIT_NOFILE, &files);
}

void ash_daemon_watch_signals(struct ash_daemon_signals *signals, struct ev_loop *loop,
			      void (*stop)(struct ev_loop *loop, ev_signal *w, int revents),
			      void *data)
{
	ev_signal_init(&signals->term, stop, SIGTERM);
	ev_signal_init(&signals->intr, stop, SIGINT);
	signals->term.data = signals->intr.data = data;
	ev_signal_start(loop, &signals->term);
	ev_signal_start(loop, &signals->intr);
}
