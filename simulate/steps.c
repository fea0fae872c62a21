/* SPDX-License-Identifier: MIT */
/*
 * Moves copies step by step, as resync.c and resync_lane.c of the data servers do: a step begins
 * when the pace of the source's device lets it; the source reads while the target says what it has;
 * the data crosses the network; the target writes it, with a record in its journal. When all is
 * there and flushed, each chunk is settled by a small step.
 *
 * Devices, network ports and the servers' threads do one thing after the other, in the order in
 * which they were asked.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/list.h"
#include "proto/wire/wire.h"
#include "simulate/simu_int.h"

enum phase {
	SESSION_FREE,
	SESSION_BEGIN,
	SESSION_DATA,
	SESSION_FLUSH,
	SESSION_SETTLE,
	SESSION_END,
	SESSION_DONE
};

struct steps_lane {
	struct ash_timer timer;
	struct steps_session *y;
	bool busy;
	enum sds_pace_why why; /* it is counted under */
	uint32_t bytes;
	uint64_t arrived_ns; /* at the target; before that, when the step began */
	struct sds_pace_io pace;
};

struct steps_session {
	struct ash_timer timer; /* of phases without steps */
	struct steps_server *server;
	struct simu_copy *copy;
	enum phase phase;
	uint32_t left, under_way; /* steps of this phase */
	uint64_t resume_ns;	  /* as the target asked */
	uint32_t window;
	struct steps_lane lane[SYNC_LANES];
};

struct steps_server {
	struct simu_world *w;
	struct simu_sds *sds;
	struct ash_timer tick;
	struct steps_session session[SYNCS_MAX];
};

struct steps_app {
	struct ash_timer timer;
	struct simu_world *w;
	struct simu_dev *dev;
	uint64_t end_ns[SIMU_APP_DEPTH]; /* of the I/Os under way */
	unsigned next;
	double read_turn;
};

/* ---------------------------------------------------------------- who is busy until when */

static uint64_t took_ns(uint64_t bytes, uint64_t per_s)
{
	return per_s ? (uint64_t)((unsigned __int128)bytes * SEC / per_s) : 0;
}

/* Return: when it is done, what was asked for before included. */
static uint64_t use(uint64_t *free_ns, uint64_t from, uint64_t ns)
{
	*free_ns = (*free_ns > from ? *free_ns : from) + ns;
	return *free_ns;
}

/* @copy: the session of a step, or NULL for an application's I/O. */
static uint64_t service_ns(const struct simu_dev *dev, uint64_t now, uint64_t bytes, bool write,
			   const struct steps_session *copy)
{
	const struct simu_kind *k = dev->kind;
	double backlog_ns = dev->free_ns > now ? (double)(dev->free_ns - now) : 0;
	double queue = 1 + backlog_ns / simu_io_ns(dev, bytes, true, 1);

	return (uint64_t)(copy && simu_is_hard_disk(k)
				  ? simu_disk_step_ns(k, write, copy->under_way, queue)
				  : simu_io_ns(dev, bytes, write, queue));
}

static uint64_t device_io(struct simu_world *w, struct simu_dev *dev, uint64_t from, uint64_t bytes,
			  bool write, const struct steps_session *copy)
{
	uint64_t ns = service_ns(dev, from, bytes, write, copy);
	uint64_t end = use(&dev->free_ns, from, ns), shared;

	if (copy) {
		dev->busy_ns += (double)ns;
		dev->moved += bytes;
		use(&dev->lane_ns, from,
		    (uint64_t)((double)ns / simu_lane_share(w, dev, copy->copy->why)));
		end = dev->lane_ns > end ? dev->lane_ns : end;
	}
	shared = use(&w->shared_ns, from, took_ns(bytes, w->s->shared));
	return (shared > end ? shared : end) + dev->kind->latency_us * US;
}

/* One block is written at a time; what comes meanwhile shares the next one. */
static uint64_t journal(struct simu_dev *dev, uint64_t now)
{
	uint64_t ns = dev->kind->flush_us * US;

	if (!ns)
		ns = dev->kind->latency_us * US + SEC / dev->kind->iops;
	if (now >= dev->journal_next_ns) {
		dev->journal_ns = dev->journal_next_ns = now + ns;
	} else {
		if (now >= dev->journal_ns)
			dev->journal_ns = dev->journal_next_ns;
		dev->journal_next_ns = dev->journal_ns + ns;
	}
	return dev->journal_next_ns;
}

/* From the thread of one server to that of the other. */
static uint64_t send(struct simu_world *w, struct simu_sds *from, struct simu_sds *to, uint64_t now,
		     uint64_t bytes)
{
	uint64_t out = took_ns(bytes, from->kind->network), in = took_ns(bytes, to->kind->network);
	uint64_t ready = use(&from->server_ns, now, took_ns(bytes, from->kind->server));
	uint64_t sent = use(&from->out_ns, ready, out);
	uint64_t there = use(&to->in_ns, sent - out, in);

	return (there > sent ? there : sent) + w->s->latency_us * US;
}

/* ---------------------------------------------------------------- steps */

static void turn(struct steps_server *v);

static void receive(struct steps_session *y, uint32_t bytes, uint64_t took)
{
	struct simu_world *w = y->server->w;
	const struct simu_copy *c = y->copy;
	struct sds_pace_hold hold = sds_pace_receive(&w->dev[c->to].pace, c->why,
						     &w->policy[c->why], w->now, bytes, took);

	y->resume_ns = w->now + hold.pause_ns;
	y->window = hold.window;
}

static void pace_end(struct simu_world *w, const struct simu_copy *c, struct steps_lane *lane)
{
	sds_pace_done(&w->dev[c->from].pace, &lane->pace, w->now);
	sds_pace_end(&w->dev[c->from].pace, lane->why);
}

static void step_over(struct ash_timer *timer)
{
	struct steps_lane *lane = ash_container_of(timer, struct steps_lane, timer);
	struct steps_session *y = lane->y;

	lane->busy = false;
	y->under_way--;
	receive(y, lane->bytes, y->server->w->now - lane->arrived_ns);
	pace_end(y->server->w, y->copy, lane);
	turn(y->server);
}

static void arrived(struct ash_timer *timer)
{
	struct steps_lane *lane = ash_container_of(timer, struct steps_lane, timer);
	struct simu_world *w = lane->y->server->w;
	struct simu_dev *to = &w->dev[lane->y->copy->to];
	struct simu_sds *sds = &w->sds[to->sds];
	uint64_t checked =
		use(&sds->server_ns, w->now, took_ns(SIMU_STEP_BYTES, sds->kind->server));
	uint64_t written = device_io(w, to, checked, SIMU_STEP_BYTES, true, lane->y);
	uint64_t logged = journal(to, checked);

	lane->arrived_ns = w->now;
	timer->fn = step_over;
	ash_timer_set(&w->timers, timer,
		      (written > logged ? written : logged) + w->s->latency_us * US);
}

static void compared(struct ash_timer *timer)
{
	struct steps_lane *lane = ash_container_of(timer, struct steps_lane, timer);
	struct simu_world *w = lane->y->server->w;
	struct simu_copy *c = lane->y->copy;

	timer->fn = arrived;
	ash_timer_set(&w->timers, timer,
		      send(w, &w->sds[w->dev[c->from].sds], &w->sds[w->dev[c->to].sds], w->now,
			   SIMU_STEP_BYTES));
	sds_pace_sent(&w->dev[c->from].pace, &lane->pace, lane->why, lane->arrived_ns, w->now);
	if (sds_pace_resumes(&w->dev[c->from].pace, w->now))
		turn(lane->y->server);
}

/* Return: whether the policy let it begin. */
static bool step(struct steps_session *y, struct steps_lane *lane)
{
	struct simu_world *w = y->server->w;
	struct simu_copy *c = y->copy;
	struct simu_dev *from = &w->dev[c->from];
	uint64_t trip = 2 * w->s->latency_us * US, read;
	bool small = y->phase == SESSION_SETTLE;

	if (y->window && (y->under_way >= y->window || w->now < y->resume_ns))
		return false;
	lane->bytes = small ? SYNC_SMALL_BYTES : SIMU_STEP_BYTES;
	lane->arrived_ns = w->now;
	if (!sds_pace_begin(&from->pace, c->why, &w->policy[c->why], w->now, lane->bytes))
		return false;
	lane->why = c->why;
	lane->busy = true;
	y->left--;
	y->under_way++;
	if (small) {
		lane->timer.fn = step_over;
		ash_timer_set(&w->timers, &lane->timer, journal(&w->dev[c->to], w->now) + trip);
	} else {
		read = device_io(w, from, w->now, SIMU_STEP_BYTES, false, y);
		lane->timer.fn = compared;
		ash_timer_set(&w->timers, &lane->timer,
			      read > w->now + trip ? read : w->now + trip);
	}
	return true;
}

/* ---------------------------------------------------------------- sessions */

static void phase_in(struct steps_session *y, enum phase phase, uint64_t ns)
{
	y->phase = phase;
	ash_timer_set(&y->server->w->timers, &y->timer, y->server->w->now + ns);
}

static uint64_t flush_ns(const struct steps_session *y)
{
	const struct simu_world *w = y->server->w;

	return 2 * w->s->latency_us * US + w->dev[y->copy->to].kind->flush_us * US;
}

/* A phase without steps is over. */
static void phase_over(struct ash_timer *timer)
{
	struct steps_session *y = ash_container_of(timer, struct steps_session, timer);

	if (y->phase == SESSION_BEGIN) {
		receive(y, 0, 0);
		y->phase = SESSION_DATA;
		y->left = y->copy->chunks * (uint32_t)SIMU_CHUNK_STEPS;
	} else if (y->phase == SESSION_FLUSH) {
		y->phase = SESSION_SETTLE;
		y->left = y->copy->chunks;
	} else {
		y->phase = SESSION_DONE;
		simu_copy_done(y->server->w, y->copy);
	}
	turn(y->server);
}

static void on_tick(struct ash_timer *timer)
{
	turn(ash_container_of(timer, struct steps_server, tick));
}

static uint64_t next_tick(uint64_t now)
{
	return now / SIMU_TICK_NS * SIMU_TICK_NS + SIMU_TICK_NS;
}

/* Free lanes ask in order; what may not begin asks again when a step has ended, or with a tick. */
static void turn(struct steps_server *v)
{
	struct simu_world *w = v->w;
	bool refused = false;

	for (unsigned i = 0; i < SYNCS_MAX; i++) {
		struct steps_session *y = &v->session[i];
		bool stepping = y->phase == SESSION_DATA || y->phase == SESSION_SETTLE, may = true;

		for (unsigned k = 0; k < SYNC_LANES && stepping && y->left && may; k++)
			if (!y->lane[k].busy)
				may = step(y, &y->lane[k]);
		refused |= !may;
		if (stepping && !y->left && !y->under_way)
			phase_in(y, y->phase == SESSION_DATA ? SESSION_FLUSH : SESSION_END,
				 flush_ns(y));
	}
	if (refused && !ash_timer_is_set(&v->tick))
		ash_timer_set(&w->timers, &v->tick, next_tick(w->now));
}

static void begin(struct simu_world *w, struct simu_copy *c)
{
	struct steps_session *y = &w->sds[w->dev[c->from].sds].steps->session[c->session];

	y->copy = c;
	/* Opening it, and the target's inventory. */
	phase_in(y, SESSION_BEGIN, next_tick(w->now) - w->now + 4 * w->s->latency_us * US);
}

static void end(struct simu_world *w, struct simu_copy *c)
{
	struct steps_session *y = &w->sds[w->dev[c->from].sds].steps->session[c->session];

	ash_timer_cancel(&w->timers, &y->timer);
	for (unsigned k = 0; k < SYNC_LANES; k++)
		if (y->lane[k].busy) {
			ash_timer_cancel(&w->timers, &y->lane[k].timer);
			pace_end(w, c, &y->lane[k]);
			y->lane[k].busy = false;
		}
	y->phase = SESSION_FREE;
	y->left = y->under_way = 0;
	y->copy = NULL;
}

/* ---------------------------------------------------------------- applications */

/* Reads go to primaries, writes to every copy; they take turns in proportion. */
static bool app_writes(struct steps_app *app, double reads, double all)
{
	app->read_turn += reads / all;
	if (app->read_turn < 1)
		return true;
	app->read_turn -= 1;
	return false;
}

static void app_io(struct ash_timer *timer)
{
	struct steps_app *app = ash_container_of(timer, struct steps_app, timer);
	struct simu_world *w = app->w;
	struct simu_dev *dev = app->dev;
	uint64_t bytes = w->s->app_io, *oldest = &app->end_ns[app->next];
	double reads = (double)w->s->app_reads * dev->primaries;
	double all = reads + (double)(100 - w->s->app_reads) * dev->copies;

	if (dev->lost || all <= 0) {
		ash_timer_set(&w->timers, timer, w->now + SEC);
		return;
	}
	if (*oldest <= w->now) {
		*oldest = device_io(w, dev, w->now, bytes, app_writes(app, reads, all), NULL);
		sds_pace_latency(&dev->pace, *oldest - w->now);
		app->next = (app->next + 1) % SIMU_APP_DEPTH;
		dev->app_got += simu_subject_running(w) ? (double)bytes : 0;
	}
	dev->app_asked += simu_subject_running(w) ? (double)bytes : 0;
	sds_pace_app(&dev->pace, w->now, bytes);
	ash_timer_set(&w->timers, timer,
		      w->now + 1 +
			      (uint64_t)((double)bytes * SEC * 100 * w->groups /
					 ((double)w->s->app * all)));
}

/* ---------------------------------------------------------------- life */

static void start(struct simu_world *w)
{
	for (uint32_t i = 0; i < w->sdss; i++) {
		struct steps_server *v = ash_xcalloc(1, sizeof(*v));

		v->w = w;
		v->sds = &w->sds[i];
		v->tick.fn = on_tick;
		w->sds[i].steps = v;
		for (unsigned k = 0; k < SYNCS_MAX; k++) {
			v->session[k].server = v;
			v->session[k].timer.fn = phase_over;
			for (unsigned l = 0; l < SYNC_LANES; l++)
				v->session[k].lane[l].y = &v->session[k];
		}
	}
	for (uint32_t i = 0; i < w->devs && w->s->app; i++) {
		struct steps_app *app = w->dev[i].app = ash_xcalloc(1, sizeof(*app));

		app->timer.fn = app_io;
		app->w = w;
		app->dev = &w->dev[i];
		ash_timer_set(&w->timers, &app->timer, w->now + i * US);
	}
}

static void stop(struct simu_world *w)
{
	for (uint32_t i = 0; i < w->sdss; i++)
		free(w->sds[i].steps);
	for (uint32_t i = 0; i < w->devs; i++)
		free(w->dev[i].app);
}

static void run(struct simu_world *w, uint64_t until)
{
	uint64_t next;

	while (!w->done && (next = ash_timers_next(&w->timers)) <= until) {
		w->now = next > w->now ? next : w->now;
		ash_timers_run(&w->timers, w->now);
	}
	if (!w->done)
		w->now = until;
}

const struct simu_mover simu_steps = {"steps", start, stop, begin, end, run};
