// SPDX-License-Identifier: MIT
#include "gateway/shared/predictor.h"

#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/clock.h"
#include "common/shared/chunk_pg.h"
#include "proto/mgmt/ashlar.pb-c.h"

#define SLOTS 64
#define TIMEOUT_S 600
#define SECOND_NS 1000000000ULL
#define REFRESH_NS (3 * SECOND_NS) /* an older answer is computed again, */
#define EXPIRY_NS (10 * SECOND_NS) /* and one that nobody has asked for so long is dropped */
#define REST_TIMES 4		   /* a refresh waits this many times as long as its answer took */

struct slot {
	struct gw_question question;
	uint64_t layout;	     /* the fingerprint of the view that it was asked with */
	uint64_t asked_ns;	     /* last; 0: the slot is free */
	uint64_t queued_ns;	     /* 0: it needs no work */
	uint64_t begun_ns, ended_ns; /* of the answer; 0: there is none */
	Pb__Prediction *prediction;
	struct ash_error err;
};

struct gw_predictor {
	struct gw_link *link;
	pthread_t thread;
	pthread_mutex_t lock;
	pthread_cond_t wake;
	int cancel_fd;
	bool stopping;
	struct slot slot[SLOTS];
};

/* ---------------------------------------------------------------- the thread */

static struct ash_error compute(struct gw_predictor *p, const struct gw_question *asked,
				Pb__Prediction **ret)
{
	struct predict_question q = {.kind = asked->kind,
				     .target = asked->target,
				     .pool = asked->pool,
				     .policies = {asked->policy},
				     .policy_count = *asked->policy != '\0',
				     .all_policies = asked->all_policies};
	struct ash_error err = ash_error_ok();
	Pb__Reply *map = gw_cache_full_map(p->link, &err);
	Pb__Reply *status = map ? gw_link_query(p->link, "status", 0, &err) : NULL;
	struct ash_error no_rates; /* an MDM may predate them */
	Pb__Reply *rates = status ? gw_link_query(p->link, "io-rates", 0, &no_rates) : NULL;

	if (status) {
		struct predict_cluster c = {map->query->map, status->query,
					    rates ? rates->query : NULL};

		if (!q.kind)
			predict_aim_at_pool(&c, &q);
		err = predict_run_isolated(&c, &q, TIMEOUT_S, p->cancel_fd, ret);
	}
	ash_pb_free(rates);
	ash_pb_free(status);
	ash_pb_free(map);
	return err;
}

static void clear(struct slot *s)
{
	ash_pb_free(s->prediction);
	memset(s, 0, sizeof(*s));
}

static bool is_unused(const struct slot *s, uint64_t now)
{
	return !s->asked_ns || (!s->queued_ns && now > MAX(s->asked_ns, s->ended_ns) + EXPIRY_NS);
}

/* Questions without any answer come first. */
static struct slot *next_slot(struct gw_predictor *p)
{
	struct slot *next = NULL;

	for (struct slot *s = p->slot; s < p->slot + SLOTS; s++)
		if (s->queued_ns &&
		    (!next || (!s->ended_ns != !next->ended_ns ? !s->ended_ns
							       : s->queued_ns < next->queued_ns)))
			next = s;
	return next;
}

/* With the lock held, which it drops meanwhile. A queued slot keeps its question. */
static void answer(struct gw_predictor *p, struct slot *s)
{
	uint64_t layout = s->layout, begun_ns = ash_clock_ns();
	struct gw_question question = s->question;
	Pb__Prediction *prediction = NULL;
	struct ash_error err;

	pthread_mutex_unlock(&p->lock);
	err = compute(p, &question, &prediction);
	pthread_mutex_lock(&p->lock);
	if (s->layout != layout) {
		ash_pb_free(prediction);
		s->queued_ns = ash_clock_ns();
		return;
	}
	ash_pb_free(s->prediction);
	s->prediction = prediction;
	s->err = err;
	s->begun_ns = begun_ns;
	s->ended_ns = ash_clock_ns();
	s->queued_ns = 0;
}

static void *run(void *arg)
{
	struct gw_predictor *p = arg;

	pthread_mutex_lock(&p->lock);
	while (!p->stopping) {
		struct slot *s = next_slot(p);

		if (s)
			answer(p, s);
		else
			pthread_cond_wait(&p->wake, &p->lock);
	}
	pthread_mutex_unlock(&p->lock);
	return NULL;
}

/* ---------------------------------------------------------------- requests */

/* Leaves out the rows, which change all the time during a rebuild. */
static uint64_t fingerprint(const struct gw_view *view)
{
	uint64_t hash = 0;

	GW_EACH(view, GW_KIND(POOL), o)
		hash = ash_mix64(hash ^ ((const Pb__Pool *)o->pb)->version);
	GW_EACH(view, GW_KIND(FAULT_SET), o)
		hash = ash_mix64(hash ^ ((const Pb__FaultSet *)o->pb)->version);
	GW_EACH(view, GW_KIND(SDS), o)
		hash = ash_mix64(hash ^ ((const Pb__Sds *)o->pb)->version);
	GW_EACH(view, GW_KIND(DEVICE), o)
		hash = ash_mix64(hash ^ ((const Pb__Device *)o->pb)->version);
	return hash;
}

static bool is_same(const struct gw_question *a, const struct gw_question *b)
{
	return a->kind == b->kind && a->target == b->target && a->pool == b->pool &&
	       a->all_policies == b->all_policies && !strcmp(a->policy, b->policy);
}

/* Its own slot, or else the idle one that was asked for least recently. */
static struct slot *slot_for(struct gw_predictor *p, const struct gw_question *q, uint64_t now)
{
	struct slot *oldest = NULL;

	for (struct slot *s = p->slot; s < p->slot + SLOTS; s++) {
		if (is_unused(s, now))
			clear(s);
		if (s->asked_ns && is_same(&s->question, q))
			return s;
		if (!s->queued_ns && (!oldest || s->asked_ns < oldest->asked_ns))
			oldest = s;
	}
	if (oldest) {
		clear(oldest);
		oldest->question = *q;
	}
	return oldest;
}

static bool is_due(const struct slot *s, uint64_t now)
{
	if (!s->prediction)
		return now > s->ended_ns + SECOND_NS;
	return now > s->ended_ns + MAX(REFRESH_NS, REST_TIMES * (s->ended_ns - s->begun_ns));
}

bool gw_predictor_ask(struct gw_predictor *p, const struct gw_view *view,
		      const struct gw_question *q, struct gw_answer *ret)
{
	uint64_t layout = fingerprint(view), now;
	struct slot *s;

	pthread_mutex_lock(&p->lock);
	now = ash_clock_ns();
	s = slot_for(p, q, now);
	if (s && s->layout != layout) {
		ash_pb_free(s->prediction);
		s->prediction = NULL;
		s->err = ash_error_ok();
		s->begun_ns = s->ended_ns = 0;
		s->layout = layout;
	}
	if (s) {
		s->asked_ns = now;
		if (!s->queued_ns && is_due(s, now)) {
			s->queued_ns = now;
			pthread_cond_signal(&p->wake);
		}
		*ret = (struct gw_answer){ash_pb_clone(s->prediction), s->err,
					  s->ended_ns ? (now - s->begun_ns) / 1000000 : 0};
	}
	pthread_mutex_unlock(&p->lock);
	return s;
}

struct gw_predictor *gw_predictor_start(struct gw_link *link)
{
	struct gw_predictor *p = ash_xcalloc(1, sizeof(*p));

	p->link = link;
	p->cancel_fd = eventfd(0, EFD_CLOEXEC);
	pthread_mutex_init(&p->lock, NULL);
	pthread_cond_init(&p->wake, NULL);
	if (p->cancel_fd >= 0 && !pthread_create(&p->thread, NULL, run, p))
		return p;
	if (p->cancel_fd >= 0)
		close(p->cancel_fd);
	free(p);
	return NULL;
}

void gw_predictor_stop(struct gw_predictor *p)
{
	if (!p)
		return;
	pthread_mutex_lock(&p->lock);
	p->stopping = true;
	pthread_cond_signal(&p->wake);
	pthread_mutex_unlock(&p->lock);
	eventfd_write(p->cancel_fd, 1);
	pthread_join(p->thread, NULL);
	for (struct slot *s = p->slot; s < p->slot + SLOTS; s++)
		clear(s);
	close(p->cancel_fd);
	free(p);
}
