// SPDX-License-Identifier: MIT
#include "common/io/reactor/loop.h"

#include <assert.h>
#include <errno.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/random.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/log.h"

#define US 1000ull
#define MS 1000000ull
#define SEC 1000000000ull

/* How often control sockets are looked at while the data path is busy: at every turn just after
 * a series of events, then less and less, but at least every NAP_NS. */
#define EV_EVERY_NS (100 * US)
#define EV_HOT_NS MS
#define EV_WARM_NS (20 * MS)
/* So long, while the data path alone is busy, nothing else is heard: see may_nap(). */
#define NAP_NS (2 * MS)
/* Spinning begins with the eighth event of which each came within 4 ms of the one before. */
#define COOL_NS (4 * MS)
#define HEAT_SPIN 8
#define HEAT_MAX 64
/* A yield that takes so long means that others need the processor more than we need to spin. */
#define YIELD_MAX_NS (200 * US)
#define PENALTY_MIN_NS (5 * MS)
#define PENALTY_MAX_NS (640 * MS)
/* A poll that times out may have kept the CPU from the very task that it waited for: a yield does
 * not pass the CPU to another scheduling group. A series of them is paid for with skipped polls.
 * Single ones are not: an I/O has long waits for other hosts between its short ones. */
#define SPIN_FREE_MISSES 2
#define SPIN_MISS_COST 16
#define SPIN_CREDIT_MAX 32
#define FREE_WAIT_NS (2 * SEC)
/* After that a turn takes little more; what is left comes in the next one. */
#define TURN_NS (10 * MS)

/* ------------------------------------------------------------ the port */

static uint64_t port_now_ns(struct ash_port *port)
{
	return ash_running_read(&port->clock, ash_real_at(ash_clock_ns()));
}

static uint64_t port_rand64(struct ash_port *port)
{
	return ash_prng_next(&ash_container_of(port, struct ash_reactor, port)->rng);
}

static void port_random_bytes(struct ash_port *port, void *to, size_t bytes)
{
	if (getentropy(to, bytes))
		abort(); /* a predictable nonce would allow replays */
}

static void port_trace(struct ash_port *port, int level, const char *line)
{
	ash_log(level, "%s", line);
}

static void port_post(struct ash_port *port, struct ash_task *task)
{
	struct ash_reactor *r = ash_container_of(port, struct ash_reactor, port);

	task->next = NULL;
	*r->posted_end = task;
	r->posted_end = &task->next;
}

/* ------------------------------------------------------------ tasks */

static unsigned run_posted(struct ash_reactor *r)
{
	struct ash_task *task = r->posted, *next;
	unsigned n = 0;

	/* What these post runs in the next turn. */
	r->posted = NULL;
	r->posted_end = &r->posted;
	for (; task; task = next, n++) {
		next = task->next;
		task->fn(task);
	}
	return n;
}

static unsigned run_remote(struct ash_reactor *r)
{
	struct ash_task *task, *next, *first = NULL;
	unsigned n = 0;

	if (!__atomic_load_n(&r->remote, __ATOMIC_RELAXED))
		return 0;
	task = __atomic_exchange_n(&r->remote, NULL, __ATOMIC_ACQUIRE);
	for (; task; task = next) {
		next = task->next;
		task->next = first;
		first = task;
	}
	for (; first; first = next, n++) {
		next = first->next;
		first->fn(first);
	}
	r->ev_warm_until_ns = ash_port_real_turn(&r->port).ns + EV_WARM_NS;
	return n;
}

void ash_reactor_send(struct ash_reactor *r, struct ash_task *task)
{
	task->next = __atomic_load_n(&r->remote, __ATOMIC_RELAXED);
	while (!__atomic_compare_exchange_n(&r->remote, &task->next, task, true, __ATOMIC_SEQ_CST,
					    __ATOMIC_RELAXED))
		;
	ev_async_send(r->loop, &r->wake); /* costs a call only if the loop sleeps */
}

void ash_reactor_stop(struct ash_reactor *r)
{
	__atomic_store_n(&r->stop, true, __ATOMIC_SEQ_CST);
	ev_async_send(r->loop, &r->wake);
}

static bool stopped(struct ash_reactor *r)
{
	return __atomic_load_n(&r->stop, __ATOMIC_ACQUIRE);
}

/* ------------------------------------------------------------ libev */

static void hush_ring(struct ash_reactor *r)
{
	uint64_t count;

	if (read(r->ring_event_fd, &count, sizeof(count)) < 0)
		return; /* read before */
}

static void on_ring_event(struct ev_loop *loop, ev_io *io, int events)
{
	struct ash_reactor *r = ev_userdata(loop);

	r->ev_own++; /* the ring is looked at anyway */
	r->ring_rang = true;
	hush_ring(r);
}

static void on_wake(struct ev_loop *loop, ev_async *async, int events)
{
	((struct ash_reactor *)ev_userdata(loop))->ev_own++; /* so are the tasks */
}

static void on_timer_fd(struct ev_loop *loop, ev_io *io, int events)
{
	struct ash_reactor *r = ev_userdata(loop);
	uint64_t count;

	r->ev_own++;
	if (read(r->timer_fd, &count, sizeof(count)) > 0)
		r->armed_ns = 0;
}

static void on_pending(struct ev_loop *loop)
{
	struct ash_reactor *r = ev_userdata(loop);

	/* After a sleep the turn's clock is old, and these may be the core's. */
	r->port.turn_ns = port_now_ns(&r->port);
	r->ev_user += ev_pending_count(loop);
	ev_invoke_pending(loop);
}

/* Returns how many events of others there were. */
static unsigned run_ev(struct ash_reactor *r, int how)
{
	r->ev_own = r->ev_user = 0;
	ev_run(r->loop, how);
	r->ev_last_ns = ash_clock_ns();
	if (r->ev_user <= r->ev_own)
		return 0;
	/* A lone event, such as the reply to a heartbeat, announces no others. */
	if (r->ev_last_ns < r->ev_event_ns + EV_WARM_NS) {
		r->ev_hot_until_ns = r->ev_last_ns + EV_HOT_NS;
		r->ev_warm_until_ns = r->ev_last_ns + EV_WARM_NS;
	}
	r->ev_event_ns = r->ev_last_ns;
	return r->ev_user - r->ev_own;
}

static bool ev_due(const struct ash_reactor *r, uint64_t now)
{
	return now < r->ev_hot_until_ns ||
	       now - r->ev_last_ns >= (now < r->ev_warm_until_ns ? EV_EVERY_NS : NAP_NS);
}

/* ------------------------------------------------------------ sleeping */

static uint64_t next_timer(const struct ash_reactor *r)
{
	uint64_t a = ash_timers_next(r->port.timers), b = ash_timers_next(&r->own);

	return a < b ? a : b;
}

/* Timers are in running time, but the reactor spins and sleeps by the monotonic clock. */
static uint64_t next_deadline(const struct ash_reactor *r)
{
	uint64_t at = next_timer(r);

	return at == ASH_TIME_NEVER ? at : ash_running_to_real(&r->port.clock, at).ns;
}

/* libev's own timers count in milliseconds; ours need better. An alarm that is set too early costs
 * one empty turn, so it is only moved when it would be too late. */
static void arm_timer_fd(struct ash_reactor *r)
{
	uint64_t at = next_deadline(r);
	struct itimerspec spec = {0};

	if (at == ASH_TIME_NEVER || (r->armed_ns && r->armed_ns <= at))
		return;
	spec.it_value.tv_sec = (time_t)(at / SEC);
	spec.it_value.tv_nsec = (long)(at % SEC);
	if (at == 0)
		spec.it_value.tv_nsec = 1;
	timerfd_settime(r->timer_fd, TFD_TIMER_ABSTIME, &spec, NULL);
	r->armed_ns = at ? at : 1;
}

/* Whether the next turn has something to do. */
static bool has_events(struct ash_reactor *r)
{
	if (ring_has_work(r) || r->posted || __atomic_load_n(&r->remote, __ATOMIC_ACQUIRE) ||
	    stopped(r))
		return true;
	for (struct reactor_poller *p = r->pollers; p; p = p->next)
		if (p->has_work && p->has_work(p))
			return true;
	return false;
}

static bool has_work(struct ash_reactor *r)
{
	return io_uring_sq_ready(&r->ring) > 0 || has_events(r);
}

/* Return: true if a poller's events arrive only through the libev loop. */
static bool arm_pollers(struct ash_reactor *r)
{
	bool needs_loop = false;

	for (struct reactor_poller *p = r->pollers; p; p = p->next)
		if (p->arm && p->arm(p))
			needs_loop = true;
	return needs_loop;
}

static void contended(struct ash_reactor *r, uint64_t now)
{
	bool again = now < r->no_spin_until_ns + 2 * PENALTY_MAX_NS;

	r->penalty_ns = again ? r->penalty_ns * 2 : PENALTY_MIN_NS;
	if (r->penalty_ns > PENALTY_MAX_NS)
		r->penalty_ns = PENALTY_MAX_NS;
	if (r->penalty_ns < PENALTY_MIN_NS)
		r->penalty_ns = PENALTY_MIN_NS;
	r->no_spin_until_ns = now + r->penalty_ns;
}

/* Something came from outside. Also in an idle cluster messages come, some dozens a second:
 * spinning after each of them would find nothing, and cost more than they do. */
static void heat(struct ash_reactor *r, uint64_t now)
{
	uint64_t cooled = now > r->active_ns ? (now - r->active_ns) / COOL_NS : 0;

	r->heat = r->heat > cooled ? r->heat - cooled : 0;
	if (r->heat < HEAT_MAX)
		r->heat++;
	r->active_ns = now;
}

static bool poll_until(struct ash_reactor *r, uint64_t now, uint64_t end)
{
	uint64_t deadline = next_deadline(r), before;

	while (now < end) {
		if (now >= deadline || (now < r->ev_hot_until_ns && run_ev(r, EVRUN_NOWAIT)))
			return true;
		before = now < r->ev_hot_until_ns ? r->ev_last_ns : now;
		sched_yield();
		now = ash_clock_ns();
		if (now - before > YIELD_MAX_NS) {
			contended(r, now);
			return has_work(r);
		}
		if (has_work(r))
			return true;
	}
	return false;
}

/* Decides once per wait, because a refusal pays off an earlier miss. */
static bool should_spin(struct ash_reactor *r, uint64_t now)
{
	if (r->heat < HEAT_SPIN || now >= r->active_ns + r->spin_ns || !r->spin_ns ||
	    now < r->no_spin_until_ns)
		return false;
	if (r->spin_credit >= 0)
		return true;
	r->spin_credit++;
	return false;
}

/* Waits a little without sleeping. True: something is there. */
static bool spin(struct ash_reactor *r)
{
	uint64_t now = ash_clock_ns();

	r->stats.spins++;
	if (!poll_until(r, now, now + r->spin_ns)) {
		if (r->spin_misses < SPIN_FREE_MISSES)
			r->spin_misses++;
		else
			r->spin_credit -= SPIN_MISS_COST;
		return false;
	}
	r->spin_misses = 0;
	r->spin_credit += r->spin_credit < SPIN_CREDIT_MAX;
	return true;
}

/* ------------------------------------------------------------ turns */

bool turn_is_long(const struct ash_reactor *r)
{
	return ash_clock_ns() - r->stats.last_turn_ns > TURN_NS;
}

/* Leaves the ring's new entries to submit() or nap(). Returns how much was done. */
static unsigned turn(struct ash_reactor *r)
{
	uint64_t now = ash_clock_ns();
	uint64_t running_ns = ash_running_turn(&r->port.clock, ash_real_at(now));
	unsigned did = 0, outside;

	r->port.turn_ns = running_ns;
	__atomic_store_n(&r->stats.last_turn_ns, now, __ATOMIC_RELAXED);
	r->stats.turns++;
	if (ev_due(r, now))
		did += run_ev(r, EVRUN_NOWAIT);
	did += ring_reap(r);
	for (struct reactor_poller *p = r->pollers; p; p = p->next)
		if (p->poll)
			did += p->poll(p);
	did += run_posted(r);
	did += run_remote(r);
	outside = did;
	did += ash_timers_run(&r->own, running_ns);
	did += ash_timers_run(r->port.timers, running_ns);
	if (r->on_turn)
		r->on_turn(r->on_turn_arg);
	for (struct reactor_poller *p = r->pollers; p; p = p->next)
		if (p->submit)
			p->submit(p);
	r->turn_end_ns = ash_clock_ns();
	if (r->turn_end_ns - now > r->stats.worst_turn_ns)
		r->stats.worst_turn_ns = r->turn_end_ns - now;
	if (outside)
		heat(r, r->turn_end_ns);
	return did;
}

static void run_submitted(struct ash_reactor *r)
{
	for (struct reactor_poller *p = r->pollers; p; p = p->next)
		if (p->submitted)
			p->submitted(p);
}

static void submit(struct ash_reactor *r)
{
	ring_submit(r);
	run_submitted(r);
}

/*
 * While nothing but the data path is busy, the reactor naps: one call submits the ring and waits
 * for it alone, where the libev loop takes four and an eventfd. What comes from elsewhere (control
 * sockets, other threads) is heard when the nap is over, at the latest after NAP_NS. Where such
 * things come often, and where hardly anything comes, nobody naps.
 */
static bool may_nap(const struct ash_reactor *r, uint64_t now)
{
	return r->heat >= HEAT_SPIN && now <= r->active_ns + NAP_NS && now >= r->ev_warm_until_ns;
}

static void nap(struct ash_reactor *r, uint64_t now)
{
	r->stats.sleeps++;
	r->stats.naps++;
	ring_wait(r, now, MIN(r->ev_last_ns + NAP_NS, next_deadline(r)));
}

static void sleep_in_loop(struct ash_reactor *r)
{
	r->stats.sleeps++;
	ash_running_sleep(&r->port.clock, ash_real_at(ash_clock_ns()), next_timer(r));
	arm_timer_fd(r);
	ring_alarm(r, true);
	r->ring_rang = false;
	/* What came before the alarm was on rings no bell. */
	if (!has_work(r) && run_ev(r, EVRUN_ONCE))
		heat(r, r->ev_last_ns);
	ring_alarm(r, false);
	/* What woke us by itself has rung, too: the next sleep would end at once. */
	if (!r->ring_rang && ring_has_work(r))
		hush_ring(r);
}

/*
 * Submits the ring, and waits until there is something to do. @again: the last turn did something,
 * so another one precedes any sleep that is longer than a nap.
 */
static void submit_and_wait(struct ash_reactor *r, uint64_t now, bool again)
{
	bool napping = may_nap(r, now);

	if (r->prompt || has_events(r)) {
		submit(r);
		return;
	}
	if (should_spin(r, now)) {
		submit(r);
		if (has_work(r) || spin(r))
			return;
		now = ash_clock_ns();
		napping = may_nap(r, now);
	}
	if (!napping) {
		submit(r);
		if (again || has_work(r))
			return;
	}
	if (!arm_pollers(r) && napping) {
		nap(r, now);
		return;
	}
	submit(r);
	if (!again)
		sleep_in_loop(r);
}

bool ash_reactor_step(struct ash_reactor *r, bool wait)
{
	if (!r->ring_on)
		ring_enable(r);
	if (wait && !has_work(r))
		submit_and_wait(r, ash_clock_ns(), false);
	/* Who has just heard of an end soon sends something: receives go along with that. */
	if (!turn(r) || io_uring_sq_ready(&r->ring) != r->patient)
		ring_submit(r);
	run_submitted(r);
	/* The caller's other work takes the place of a sleep. */
	ash_running_sleep(&r->port.clock, ash_real_at(ash_clock_ns()), next_timer(r));
	return !__atomic_exchange_n(&r->stop, false, __ATOMIC_SEQ_CST);
}

void ash_reactor_run(struct ash_reactor *r)
{
	ring_enable(r);
	while (!stopped(r)) {
		unsigned did = turn(r);

		submit_and_wait(r, r->turn_end_ns, did);
	}
	__atomic_store_n(&r->stop, false, __ATOMIC_SEQ_CST);
	if (r->ring_fd_registered)
		io_uring_unregister_ring_fd(&r->ring);
	r->ring_fd_registered = false;
}

/* ------------------------------------------------------------ life */

static void seed(struct ash_reactor *r)
{
	do {
		if (getrandom(r->rng.s, sizeof(r->rng.s), 0) != (ssize_t)sizeof(r->rng.s))
			ash_prng_seed(&r->rng, ash_clock_ns() ^ (uint64_t)getpid() << 32);
	} while (!(r->rng.s[0] | r->rng.s[1] | r->rng.s[2] | r->rng.s[3]));
}

static bool make_loop(struct ash_reactor *r)
{
	r->loop = ev_loop_new(EVFLAG_NOENV);
	if (!r->loop)
		return false;
	ev_set_userdata(r->loop, r);
	ev_set_invoke_pending_cb(r->loop, on_pending);
	ev_async_init(&r->wake, on_wake);
	ev_async_start(r->loop, &r->wake);
	ev_io_init(&r->ring_io, on_ring_event, r->ring_event_fd, EV_READ);
	ev_io_start(r->loop, &r->ring_io);
	ev_io_init(&r->timer_io, on_timer_fd, r->timer_fd, EV_READ);
	ev_io_start(r->loop, &r->timer_io);
	return true;
}

static void init_port(struct ash_reactor *r)
{
	ash_timers_init(&r->timers);
	ash_timers_init(&r->own);
	r->port = (struct ash_port){
		.timers = &r->timers,
		.turn_ns = ash_clock_ns(),
		.bufs = r->port.bufs,
		.shell = r,
		.now_ns = port_now_ns,
		.rand64 = port_rand64,
		.random_bytes = port_random_bytes,
		.trace = port_trace,
		.post = port_post,
	};
	r->posted_end = &r->posted;
	seed(r);
}

/* There are fewer of them to look up, for the processor when it copies and for the kernel when a
 * disk transfers. Where there are none it works as well. */
static void on_large_pages(void *slab, size_t bytes)
{
	(void)madvise(slab, bytes / ASH_BLOCK_BYTES * ASH_BLOCK_BYTES, MADV_HUGEPAGE);
}

int reactor_init(struct ash_reactor *r, const struct reactor_config *config,
		 struct ash_error *ret_err)
{
	r->timer_fd = r->ring_event_fd = -1;
	r->spin_ns = config->spin_us * (uint32_t)US;
	r->port.bufs = ash_bufs_new_prepared(config->buffer_bytes,
					     config->large_pages ? on_large_pages : NULL);
	r->door = aside_door_new(r);
	init_port(r);
	if (!r->port.bufs || !r->door) {
		*ret_err = reactor_no_memory(config);
		return -1;
	}
	if (ring_init(r, config->ring_entries, ret_err))
		return -1;
	if (config->register_buffers)
		ring_register_buffers(r);
	r->timer_fd = timerfd_create(CLOCK_BOOTTIME, TFD_NONBLOCK | TFD_CLOEXEC);
	if (r->timer_fd < 0 || !make_loop(r)) {
		*ret_err = ash_error_make(ASH_E_INTERNAL, "cannot create an event loop: %s",
					  strerror(errno));
		return -1;
	}
	return 0;
}

struct ash_error reactor_no_memory(const struct reactor_config *config)
{
	return ash_error_make(ASH_E_CAPACITY,
			      "no memory for buffers of %u MiB and the connections; free "
			      "some, or raise the limit that the process has (ulimit -v)",
			      (unsigned)(config->buffer_bytes >> 20));
}

void reactor_add_poller(struct ash_reactor *r, struct reactor_poller *poller)
{
	struct reactor_poller **end = &r->pollers;

	while (*end)
		end = &(*end)->next;
	poller->next = NULL;
	*end = poller;
}

void reactor_disown(struct ash_reactor *r)
{
	r->on_turn = NULL;
	aside_door_shut(r->door);
}

/* The kernel may still write into buffers: nothing is freed before it has let go of them. */
bool reactor_drain(struct ash_reactor *r)
{
	uint64_t until = ash_clock_ns() + FREE_WAIT_NS;

	if (!r->ring_on || r->runner != gettid())
		return r->inflight == 0 || !r->ring_on;
	while (r->inflight > 0 && ash_clock_ns() < until) {
		turn(r);
		submit(r);
		if (!has_work(r)) {
			ev_sleep(0.001);
		}
	}
	return r->inflight == 0;
}

void reactor_done(struct ash_reactor *r)
{
	if (r->loop) {
		ev_async_stop(r->loop, &r->wake);
		ev_io_stop(r->loop, &r->ring_io);
		ev_io_stop(r->loop, &r->timer_io);
		ev_loop_destroy(r->loop);
	}
	ring_done(r);
	if (r->timer_fd >= 0)
		close(r->timer_fd);
	ash_timers_done(&r->own);
	ash_timers_done(&r->timers);
}

struct ash_port *ash_reactor_port(struct ash_reactor *r)
{
	return &r->port;
}

struct ev_loop *ash_reactor_loop(struct ash_reactor *r)
{
	return r->loop;
}

void ash_reactor_on_turn(struct ash_reactor *r, void (*fn)(void *arg), void *arg)
{
	r->on_turn = fn;
	r->on_turn_arg = arg;
}

void ash_reactor_stats(struct ash_reactor *r, struct ash_reactor_stats *ret_stats)
{
	*ret_stats = r->stats;
	r->stats.worst_turn_ns = 0;
}
