// SPDX-License-Identifier: MIT
#include "sds/shell/workers.h"

#include <ev.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/list.h"
#include "common/base/log.h"
#include "sds/core/device/unrecognized.h"
#include "sds/core/group.h"
#include "sds/shell/encrypted.h"
#include "sds/shell/identity.h"
#include "sds/shell/link_speed.h"
#include "sds/shell/open_disk.h"
#include "sds/shell/open_share.h"
#include "sds/shell/scan.h"

#define SCAN_S 2.0
#define SCAN_SOON_S 0.1
#define SOON_TRIES 50U

struct worker {
	struct sds_workers *all;
	struct sds_opener opener; /* has its reactor and its scan */
	struct sds *sds;
	pthread_t thread;
	ev_timer scan_timer;
	unsigned soon_tries;
	bool stopping;
	struct ash_task stop, stopped;
	_Atomic uint64_t closing_ios;
};

struct sds_workers {
	const struct sds_options *opts;
	struct sds_group *group; /* NULL with one reactor */
	unsigned count, running;
	void (*done)(void *arg);
	void *arg;
	struct worker worker[SDS_REACTORS_MAX];
};

static void send_task(void *shell, unsigned reactor, struct ash_task *task)
{
	ash_reactor_send(((struct sds_workers *)shell)->worker[reactor].opener.r, task);
}

static void on_turn(void *arg)
{
	struct worker *w = arg;
	struct sds_stats stats;

	sds_turn(w->sds);
	if (!w->stopping)
		return;
	sds_stats(w->sds, &stats);
	w->closing_ios = stats.closing_ios;
}

/* ------------------------------------------------------------ disks */

static void on_found(void *arg, struct ash_disk *disk, const char *path)
{
	sds_disk_found(((struct worker *)arg)->sds, disk, path);
}

static bool misses_disk(void *arg)
{
	return dev_misses_disk(((struct worker *)arg)->sds);
}

static bool on_unrecognized(void *arg, const char *path, const struct sds_traces *traces,
			    struct sds_relabel *ret_order)
{
	return dev_disk_unrecognized(((struct worker *)arg)->sds, path, traces, ret_order);
}

static const char *missing_owner(const struct sds_opener *opener, const struct sds_traces *traces)
{
	const struct ash_map_device *d =
		dev_missing_owner(ash_container_of(opener, struct worker, opener)->sds, traces);

	return d ? d->path : NULL;
}

static const struct sds_scan_judge judge = {misses_disk, on_unrecognized};

static void on_scan(struct ev_loop *loop, ev_timer *timer, int revents)
{
	struct worker *w = ash_container_of(timer, struct worker, scan_timer);
	struct ash_port *port = ash_reactor_port(w->opener.r);
	bool busy;

	if (w->stopping)
		return;
	ash_reactor_watch_disks(w->opener.r);
	busy = sds_scan_run(w->opener.scan, port->now_ns(port)) != 0;
	/* A predecessor that was killed may hold its disks for a moment. */
	timer->repeat = busy && w->soon_tries++ < SOON_TRIES ? SCAN_SOON_S : SCAN_S;
	ev_timer_again(loop, timer);
}

struct passed_disk {
	struct ash_task task;
	struct worker *to;
	char *path;
};

static void take_disk(struct ash_task *task)
{
	struct passed_disk *disk = ash_container_of(task, struct passed_disk, task);
	struct worker *w = disk->to;

	sds_scan_add(w->opener.scan, disk->path);
	sds_scan_retry(w->opener.scan, disk->path);
	on_scan(ash_reactor_loop(w->opener.r), &w->scan_timer, 0);
	free(disk->path);
	free(disk);
}

static void pass_disk(void *opener, unsigned reactor, const char *path)
{
	struct sds_workers *all = ash_container_of(opener, struct worker, opener)->all;
	struct passed_disk *disk = ash_xcalloc(1, sizeof(*disk));

	*disk = (struct passed_disk){{.fn = take_disk}, &all->worker[reactor], ash_xstrdup(path)};
	send_task(all, reactor, &disk->task);
}

static void remembered(void *scan, const char *path)
{
	sds_scan_add(scan, path);
}

/* ------------------------------------------------------------ start */

static int open_reactor(struct worker *w, struct sds_options *opts, unsigned index,
			struct ash_error *ret_err)
{
	struct ash_reactor_opts ro = {.buffer_bytes = 64U << 20,
				      .spin_us = 50,
				      .large_pages = true,
				      .transport = opts->transport};
	struct ash_endpoint at = opts->listen;
	uint16_t port = 0;

	ro.transport.accepted_bytes_max = opts->rdma_bytes / opts->reactors;
	w->opener = (struct sds_opener){.r = ash_reactor_new(&ro, ret_err),
					.state_dir = opts->state_dir};
	at.port = (uint16_t)(at.port + index);
	if (!w->opener.r || ash_reactor_listen(w->opener.r, &at, &port, ret_err))
		return -1;
	if (!opts->listen.port)
		opts->listen.port = port;
	if (!opts->advertise.port)
		opts->advertise.port = port;
	return 0;
}

struct sds_workers *sds_workers_new(struct sds_options *opts, struct ash_error *ret_err)
{
	static struct sds_workers all; /* the reactors stay as they are at exit */

	all.opts = opts;
	all.count = all.running = opts->reactors;
	for (unsigned i = 0; i < all.count; i++) {
		all.worker[i].all = &all;
		if (!open_reactor(&all.worker[i], opts, i, ret_err))
			continue;
		if (i && opts->auto_reactors) {
			ash_log(ASH_LOG_WARN, "event=reactors_unused unused=%u why=\"%s\"",
				all.count - i, ret_err->message);
			ash_reactor_free(all.worker[i].opener.r);
			all.count = all.running = i;
			break;
		}
		if (i)
			ash_error_wrap(ret_err, "reactor %u of --reactors %u: ", i, all.count);
		return NULL;
	}
	return &all;
}

struct ash_reactor *sds_workers_first(struct sds_workers *all)
{
	return all->worker[0].opener.r;
}

/* A clean stop would write labels that make the old disks look current. */
static void exit_reverted(void *shell, uint64_t peer)
{
	ash_log(ASH_LOG_ERROR,
		"event=memory_reverted peer=%llu note=\"this server was resumed from an older "
		"memory image; exiting, so that its disks are checked\"",
		(unsigned long long)peer);
	_exit(1);
}

static bool start_core(struct worker *w, struct ash_ctl *ctl, const struct sds_cfg *cfg,
		       struct sds_shell_ops ops)
{
	struct ash_port *port = ash_reactor_port(w->opener.r);

	ops.open_disk = sds_open_disk;
	ops.clear_disk = sds_clear_disk;
	ops.open_blank_disk = sds_open_blank_disk;
	ops.open_share = sds_open_share;
	ops.is_encrypted = sds_is_encrypted;
	ops.pass_disk = pass_disk;
	ops.reverted = exit_reverted;
	ops.shell = &w->opener;
	w->sds = sds_new(port, ctl, cfg, &ops);
	if (!w->sds)
		return false;
	sds_reserve(w->sds);
	ctl->events = &sds_ctl_events;
	ctl->owner = port->net->owner = w->sds;
	port->net->on_accept = sds_on_accept;
	ash_reactor_on_turn(w->opener.r, on_turn, w);
	w->opener.scan = sds_scan_new(w->opener.r, on_found, w);
	sds_scan_set_judge(w->opener.scan, &judge, w->opener.state_dir);
	w->opener.missing_owner = missing_owner;
	ev_timer_init(&w->scan_timer, on_scan, 0, SCAN_S);
	ev_timer_start(ash_reactor_loop(w->opener.r), &w->scan_timer);
	return true;
}

static void *run_thread(void *reactor)
{
	ash_reactor_run(reactor);
	return NULL;
}

static struct ash_error start_thread(struct worker *w, unsigned index)
{
	const struct sds_options *opts = w->all->opts;
	char name[24];
	cpu_set_t cpu;
	int err = 0;

	w->thread = pthread_self();
	if (index)
		err = pthread_create(&w->thread, NULL, run_thread, w->opener.r);
	snprintf(name, sizeof(name), "reactor-%u", index);
	if (index && !err)
		pthread_setname_np(w->thread, name);
	CPU_ZERO(&cpu);
	CPU_SET(opts->cpu[index], &cpu);
	if (opts->cpus && !err)
		err = pthread_setaffinity_np(w->thread, sizeof(cpu), &cpu);
	return err ? ash_error_make(ASH_E_INTERNAL, "cannot start %s: %s", name, strerror(err))
		   : ash_error_ok();
}

struct ash_error sds_workers_start(struct sds_workers *all, struct ash_ctl *mdm,
				   const struct sds_cfg *cfg, const struct sds_shell_ops *hooks)
{
	struct ash_error err = ash_error_ok();
	struct worker *first = all->worker;
	struct sds_cfg own = *cfg;
	const char *pattern;

	if (all->count > 1)
		all->group = sds_group_new(ash_reactor_port(first->opener.r), mdm, all->count,
					   send_task, all);
	own.reactors = (uint16_t)all->count;
	own.memory_bytes = all->opts->memory_bytes;
	own.link_mbit = sds_link_speed(cfg->endpoint.ip);
	for (uint16_t i = 0; i < own.reactors; i++) {
		own.reactor = i;
		if (!start_core(&all->worker[i], all->group ? sds_group_ctl(all->group, i) : mdm,
				&own, i ? (struct sds_shell_ops){0} : *hooks))
			return ash_error_make(ASH_E_INTERNAL, "not enough memory to start");
	}
	/* Reactor 0 finds all disks, and passes on those of the others. */
	for (size_t i = 0; (pattern = ash_conf_nth(&all->opts->conf, "devices", i)); i++)
		sds_scan_add_pattern(first->opener.scan, pattern);
	sds_paths_each(all->opts->state_dir, remembered, first->opener.scan);
	for (unsigned i = 0; i < all->count && !ash_failed(&err); i++)
		err = start_thread(&all->worker[i], i);
	return err;
}

/* ------------------------------------------------------------ stop */

static void count_stopped(struct ash_task *task)
{
	struct sds_workers *all = ash_container_of(task, struct worker, stopped)->all;

	if (--all->running == 0)
		all->done(all->arg);
}

static void on_stopped(void *arg)
{
	struct worker *w = arg;

	w->stopped.fn = count_stopped;
	send_task(w->all, 0, &w->stopped);
}

static void stop_core(struct ash_task *task)
{
	struct worker *w = ash_container_of(task, struct worker, stop);

	w->stopping = true;
	sds_stop(w->sds, on_stopped, w);
}

void sds_workers_stop(struct sds_workers *all, void (*done)(void *arg), void *arg)
{
	all->done = done;
	all->arg = arg;
	for (unsigned i = 0; i < all->count; i++) {
		all->worker[i].stop.fn = stop_core;
		send_task(all, i, &all->worker[i].stop);
	}
}

uint64_t sds_workers_closing_ios(struct sds_workers *all)
{
	uint64_t sum = 0;

	for (unsigned i = 0; i < all->count; i++)
		sum += all->worker[i].closing_ios;
	return sum;
}

void sds_workers_abandon(struct sds_workers *all)
{
	struct timespec deadline;

	clock_gettime(CLOCK_REALTIME, &deadline);
	deadline.tv_sec++;
	for (unsigned i = 1; i < all->count; i++)
		ash_reactor_stop(all->worker[i].opener.r);
	for (unsigned i = 1; i < all->count; i++)
		pthread_timedjoin_np(all->worker[i].thread, NULL, &deadline);
}

void sds_workers_end(struct sds_workers *all)
{
	for (unsigned i = 1; i < all->count; i++) {
		ash_reactor_stop(all->worker[i].opener.r);
		pthread_join(all->worker[i].thread, NULL);
	}
	for (unsigned i = 0; i < all->count; i++) {
		sds_free(all->worker[i].sds);
		sds_scan_free(all->worker[i].opener.scan);
	}
	sds_group_free(all->group);
}
