/* SPDX-License-Identifier: MIT */
/*
 * The reactor as transports and disks use it. It knows them only as pollers and ring completions.
 *
 * One turn: control sockets (libev), completions of the ring, each poller's poll(), tasks, timers,
 * the owner's on_turn, each poller's submit(), and one system call for all that they queued.
 * In a busy reactor that call also waits for the next completion.
 *
 * Cores only ever append to lists here. Submission queue entries are written in the last step, by
 * the thread that runs the reactor.
 */
#ifndef ASHLAR_COMMON_IO_REACTOR_LOOP_H
#define ASHLAR_COMMON_IO_REACTOR_LOOP_H

#include <ev.h>
#include <liburing.h>
#include <sys/types.h>

#include "common/base/list.h"
#include "common/base/prng.h"
#include "common/base/timers.h"
#include "common/io/host/sock.h"
#include "common/io/reactor/run.h"
#include "common/port/buf.h"

#define RING_FILES 4096
#define SLABS_MAX 8

/* Embedded in whatever waits for a ring operation. It may lie in an array of scratch words. */
struct ring_completion {
	void (*fn)(struct ring_completion *completion, int res, unsigned flags);
};

/**
 * struct reactor_poller - a source of work. Every function is optional.
 * @poll:      runs the callbacks of what has finished. Returns how many events it handled.
 * @submit:    starts what this turn queued. Runs no callbacks.
 * @submitted: runs after the system call that submits the ring, at least while @has_work is true.
 *             Runs no callbacks.
 * @has_work:  whether the next turn has something to do, so the reactor must not sleep.
 * @arm:       prepares for a sleep. Returns true if only the libev loop receives its events.
 */
struct reactor_poller {
	unsigned (*poll)(struct reactor_poller *poller);
	void (*submit)(struct reactor_poller *poller);
	void (*submitted)(struct reactor_poller *poller);
	bool (*has_work)(struct reactor_poller *poller);
	bool (*arm)(struct reactor_poller *poller);
	struct reactor_poller *next;
};

/**
 * struct ash_reactor
 * @timers:  the core's (port.timers). @own: connect time-outs and the like.
 * @remote:  tasks from other threads, newest first. @door: where those of aside.h come in.
 * @ev_hot_until_ns: control sockets had events lately, so they are looked at every turn.
 * @ev_warm_until_ns: they, or other threads, may soon want something, so sleep where they wake us.
 * @ev_event_ns: when control sockets last had events.
 * @inflight: operations that the kernel has, except for @timeout.
 * @timeout_ns: when @timeout, the ring operation that ends naps, expires; 0 if there is none.
 */
struct ash_reactor {
	struct ash_port port;
	struct reactor_poller *pollers;
	struct ash_timers timers, own;
	struct ash_prng rng;

	struct io_uring ring;
	bool ring_made, ring_on, ring_fd_registered;
	bool fixed_files, fixed_bufs;
	uint64_t file_used[RING_FILES / 64];
	struct iovec slab[SLABS_MAX];
	unsigned slabs;
	pid_t runner; /* thread that owns the ring */
	uint64_t inflight;
	unsigned patient; /* entries not handed over yet that may wait: receives */
	bool prompt;	  /* one of those not handed over usually completes at once: a send */
	struct ring_completion timeout;
	struct __kernel_timespec timeout_spec;
	uint64_t timeout_ns;

	struct ev_loop *loop;
	ev_io ring_io, timer_io;
	ev_async wake;
	int timer_fd;
	int ring_event_fd; /* the kernel says there that the ring has something, while we sleep */
	bool ring_rang;	   /* and that was read, in this sleep */
	uint64_t armed_ns; /* what timer_fd is set to; 0 = not */
	unsigned ev_own;   /* events of the last libev round that were the reactor's */
	unsigned ev_user;  /* events of others */
	uint64_t ev_last_ns, ev_event_ns, ev_hot_until_ns, ev_warm_until_ns;

	uint32_t spin_ns;
	uint64_t turn_end_ns, active_ns, no_spin_until_ns, penalty_ns;
	int32_t spin_credit;  /* negative: the number of waits that sleep without polling */
	unsigned spin_misses; /* consecutive polls that timed out */
	uint64_t heat;	      /* how often something came from outside lately: see heat() */

	struct ash_task *posted, **posted_end;
	struct ash_task *remote;
	struct aside_door *door;
	bool stop;

	struct ash_log_limit limit;

	void (*on_turn)(void *arg);
	void *on_turn_arg;
	struct ash_reactor_stats stats;
};

/* The fields of struct ash_reactor_opts that concern the loop, with their defaults applied. */
struct reactor_config {
	size_t buffer_bytes;
	uint32_t spin_us, ring_entries;
	bool large_pages, register_buffers;
};

/* loop.c */
/* @r is zeroed. Return: 0, or -1 and *ret_err; call reactor_done() in either case. */
int reactor_init(struct ash_reactor *r, const struct reactor_config *config,
		 struct ash_error *ret_err);
struct ash_error reactor_no_memory(const struct reactor_config *config);
/* Pollers run in the order of registration, and must last until reactor_done(). */
void reactor_add_poller(struct ash_reactor *r, struct reactor_poller *poller);
/* Stops calling the owner: on_turn and the ends of work aside. */
void reactor_disown(struct ash_reactor *r);
/* Runs turns for up to 2 s. Return: whether the kernel has finished every ring operation. */
bool reactor_drain(struct ash_reactor *r);
/* Releases everything but port.bufs, which the kernel may still write to. */
void reactor_done(struct ash_reactor *r);
/* Time to let timers run: whose heartbeats wait behind a flood of data is taken for dead. */
bool turn_is_long(const struct ash_reactor *r);

/* ring.c */
void ring_register_buffers(struct ash_reactor *r);
int ring_init(struct ash_reactor *r, uint32_t entries, struct ash_error *ret_err);
void ring_enable(struct ash_reactor *r);
void ring_done(struct ash_reactor *r);
/* An entry to fill in, or NULL when the kernel takes no more now: leave it for the next turn. */
struct io_uring_sqe *ring_sqe(struct ash_reactor *r);
/* Hands over what was written and lets the kernel post what is complete. */
void ring_submit(struct ash_reactor *r);
/* Hands over what was written, and sleeps until something is complete, or at most until @end_ns. */
void ring_wait(struct ash_reactor *r, uint64_t now, uint64_t end_ns);
bool ring_has_work(struct ash_reactor *r);
/* Whether the kernel shall make ring_event_fd readable when something comes. */
void ring_alarm(struct ash_reactor *r, bool on);
/* Delivers completions; returns how many, without the timeout of ring_wait(). */
unsigned ring_reap(struct ash_reactor *r);
/* Slot in the table of registered files, or -1 (then the plain descriptor is used). For connections
 * only: before Linux 6.13 the kernel keeps a file that was taken out for as long as anything lasts
 * that began before, like the receive of an idle connection, and with the file the lock on a disk.
 */
int ring_file_add(struct ash_reactor *r, int fd);
void ring_file_remove(struct ash_reactor *r, int slot);
static inline void ring_sqe_file(struct io_uring_sqe *sqe, int fd, int slot)
{
	if (slot >= 0) {
		sqe->fd = slot;
		sqe->flags |= IOSQE_FIXED_FILE;
	} else {
		sqe->fd = fd;
	}
}
/* @completion: NULL if nobody waits for the result. */
static inline void ring_sqe_completion(struct io_uring_sqe *sqe, struct ring_completion *completion)
{
	sqe->user_data = (uintptr_t)completion;
}

/* aside.c */
struct aside_door *aside_door_new(struct ash_reactor *r);
void aside_door_shut(struct aside_door *door); /* NULL is fine */

#endif
