// SPDX-License-Identifier: MIT
/*
 * Pushes maps and leader changes to sessions.
 *
 * Every SDS gets every version. An SDC gets those that concern it, and its next delta covers the
 * others. A turn queues the sessions that are due, and serves the queues in order of urgency until
 * its time is up.
 */
#include <sys/param.h>

#include "common/base/check.h"
#include "mdm/core/control/hooks.h"
#include "mdm/core/request/request.h"
#include "mdm/core/state/packed_map.h"

/* A queue that more urgent ones have kept waiting for so long goes first for one turn. */
#define STARVED_MS 200
/*
 * In a large cluster, a tick or the encoding of a section takes longer than SVC_MAPS_MS. A turn is
 * extended by as much, up to this limit, or it would send one map for each of those.
 */
#define EXTENSION_MAX_MS 80
/* An SDC that lacks more removals gets a delta, long before it would need a whole map. */
#define REMOVALS_LAG_MAX (MDM_REMOVED_MAX / 8)
/* Whole maps wait while more than this is unsent, but not for a peer that does not read. */
#define BACKLOG_BYTES (256u << 20)
#define BACKLOG_WAIT_MS 1000
#define BACKLOG_POLL_MS 10

/* What a turn compares each SDC with. */
struct turn {
	struct mdm_service *svc;
	struct ash_real_time began; /* running time stops in a long turn */
	uint64_t now, common_version, place_version;
	uint64_t lag_version; /* an SDC with an older map lacks too many removals */
	uint64_t extension_ns;
	bool number_pending; /* some SDC is to get the place version later */
	bool backlogged;     /* whole maps wait for the network */
};

void svc_push_init(struct mdm_service *svc)
{
	for (int i = 0; i < SVC_PUSH_QUEUES; i++)
		ash_list_init(&svc->push_queue[i].sessions);
	svc->packer = mdm_map_packer_new(svc->st);
}

void svc_push_done(struct mdm_service *svc)
{
	mdm_map_packer_free(svc->packer);
}

void svc_push_new_state(struct mdm_service *svc)
{
	mdm_map_packer_free(svc->packer);
	svc->packer = mdm_map_packer_new(svc->st);
	svc_push_soon(svc);
}

void svc_push_soon(struct mdm_service *svc)
{
	uint64_t now = svc_now(svc);

	if (!ash_timer_is_set(&svc->push_timer) || svc->push_timer.deadline_ns > now)
		ash_timer_set(svc->port->timers, &svc->push_timer, now);
}

void svc_follow(struct mdm_session *s, uint64_t version)
{
	s->follows = true;
	s->sent_version = s->seen_version = version;
	s->sent_place = version; /* a map has the place version of its time */
	ash_list_remove(&s->push_node);
	svc_push_soon(s->svc);
}

/* ---------------------------------------------------------------- who is due */

static bool needs_whole_map(const struct mdm_session *s)
{
	return !s->sent_version || s->sent_version < s->svc->st->removed_floor;
}

bool svc_whole_map_is_queued(const struct mdm_session *s)
{
	return s->follows && !ash_list_empty(&s->push_node) && needs_whole_map(s);
}

/*
 * Flushes wait for the place version when an SDS has a newer one, and there may be no MDM to ask
 * then. So an SDC also learns that of other pools, at a limited rate.
 */
static bool number_is_due(struct turn *t, const struct mdm_session *s)
{
	if (t->place_version <= s->sent_place)
		return false;
	if (t->now >= s->told_ns + SVC_NUMBER_MS * SVC_MS)
		return true;
	t->number_pending = true;
	return false;
}

/* Whatever its delta contains. */
static bool sdc_is_due(struct turn *t, const struct mdm_session *s)
{
	return needs_whole_map(s) || s->sent_version < t->lag_version ||
	       mdm_sdc_last_change(t->svc->st, s->sdc) > s->sent_version || number_is_due(t, s);
}

static bool is_behind(const struct mdm_session *s)
{
	return s->follows && s->sent_version < s->svc->st->version;
}

static void enqueue(struct turn *t, struct mdm_session *s)
{
	struct svc_push_queue *q = t->svc->push_queue;

	if (s->role == SVC_SDS) {
		q += needs_whole_map(s) ? SVC_PUSH_SDS_WHOLE : SVC_PUSH_SDS;
	} else if (t->common_version > s->seen_version || sdc_is_due(t, s)) {
		q += needs_whole_map(s) ? SVC_PUSH_SDC_WHOLE : SVC_PUSH_SDC;
	} else {
		ASH_ASSERT_SLOW(mdm_sdc_is_current(t->svc->st, s->sdc, s->sent_version));
		return;
	}
	if (ash_list_empty(&q->sessions))
		q->since_ns = t->now;
	ash_list_push_back(&q->sessions, &s->push_node);
}

/* ---------------------------------------------------------------- pushing */

bool svc_may_send_whole_map(struct mdm_service *svc)
{
	return !svc->port->backlog || svc->port->backlog(svc->port) <= BACKLOG_BYTES;
}

static void push_map(struct mdm_session *s, Pb__Map *map)
{
	Pb__Push push = PB__PUSH__INIT;

	/* A delta continues where the session's last map ended. */
	ASH_ASSERT_SLOW(!map->base_version || map->base_version == s->sent_version);
	push.p_case = PB__PUSH__P_MAP;
	push.map = map;
	s->sent_version = map->version;
	s->sent_place = map->place_version;
	s->told_ns = svc_now(s->svc);
	if (!map->base_version)
		s->svc->whole_ns = s->whole_ns = s->told_ns;
	s->svc->port->push(s->svc->port, s, &push);
}

static Pb__Map *pack(struct turn *t, enum mdm_audience audience, uint64_t id, uint64_t have)
{
	struct ash_real_time began = svc_real_now(t->svc);
	Pb__Map *map = mdm_map_pack(t->svc->packer, audience, id, have);

	/* To encode, and to send. */
	t->extension_ns += 2 * ash_real_elapsed_ns(began, svc_real_now(t->svc));
	return map;
}

static bool time_is_up(const struct turn *t)
{
	return ash_real_elapsed_ns(t->began, svc_real_now(t->svc)) >=
	       SVC_MAPS_MS * SVC_MS + MIN(t->extension_ns, EXTENSION_MAX_MS * SVC_MS);
}

static void serve_sdc(struct turn *t, struct mdm_session *s)
{
	Pb__Map *map = pack(t, MDM_FOR_SDC, s->sdc, s->sent_version);

	s->seen_version = map->version;
	if (mdm_map_has_common_news(map) || sdc_is_due(t, s))
		push_map(s, map);
	else
		ASH_ASSERT_SLOW(mdm_sdc_is_current(t->svc->st, s->sdc, s->sent_version));
}

/* Return: false if the time is up. */
static bool serve(struct turn *t, struct svc_push_queue *q)
{
	struct ash_list *node;

	while ((node = ash_list_pop(&q->sessions))) {
		struct mdm_session *s = ash_container_of(node, struct mdm_session, push_node);

		if (!is_behind(s))
			continue;
		if (needs_whole_map(s) && t->now < t->svc->whole_ns + BACKLOG_WAIT_MS * SVC_MS &&
		    !svc_may_send_whole_map(t->svc)) {
			t->backlogged = true;
			if (q < &t->svc->push_queue[SVC_PUSH_SDS_WHOLE]) /* queued for a delta */
				continue;
			ash_list_push_front(&q->sessions, node);
			break;
		}
		if (q == &t->svc->push_queue[SVC_PUSH_SDS_WHOLE] &&
		    mdm_map_prepare(t->svc->packer, s->sds)) {
			ash_list_push_front(&q->sessions, node);
			return false;
		}
		if (s->role == SVC_SDS)
			push_map(s, pack(t, MDM_FOR_SDS, s->sds, s->sent_version));
		else
			serve_sdc(t, s);
		q->since_ns = svc_now(t->svc);
		if (time_is_up(t))
			return false;
	}
	return true;
}

static struct svc_push_queue *starved_queue(const struct turn *t)
{
	struct svc_push_queue *oldest = NULL, *all = t->svc->push_queue;

	for (struct svc_push_queue *q = all; q < all + SVC_PUSH_QUEUES; q++)
		if (!ash_list_empty(&q->sessions) && t->now >= q->since_ns + STARVED_MS * SVC_MS &&
		    (!oldest || q->since_ns < oldest->since_ns))
			oldest = q;
	return oldest;
}

static bool serve_all(struct turn *t)
{
	struct svc_push_queue *starved = starved_queue(t);

	if (starved && !serve(t, starved))
		return false;
	for (int i = 0; i < SVC_PUSH_QUEUES; i++)
		if (!serve(t, &t->svc->push_queue[i]))
			return false;
	return true;
}

void on_push_timer(struct ash_timer *timer)
{
	struct mdm_service *svc = ash_container_of(timer, struct mdm_service, push_timer);
	const struct mdm_state *st = svc->st;
	struct turn t = {.svc = svc,
			 .now = svc_now(svc),
			 .common_version = mdm_common_last_change(st),
			 .place_version = mdm_place_version(st, 0)};

	if (svc_timer_yields(svc, timer))
		return;
	if (st->removed_count > REMOVALS_LAG_MAX)
		t.lag_version = st->removed[st->removed_count - REMOVALS_LAG_MAX - 1]->version;
	t.began = ash_running_to_real(&svc->port->clock, t.now);
	/* Other work has taken the time since the timer was due. */
	t.extension_ns = t.now - MIN(t.now, timer->deadline_ns);
	svc->maps_ns = 0;
	data_keys_push_changes(svc);
	ash_list_each(it, &svc->sessions) {
		struct mdm_session *s = ash_container_of(it, struct mdm_session, node);

		if (is_behind(s) && ash_list_empty(&s->push_node))
			enqueue(&t, s);
	}
	if (!serve_all(&t))
		svc_push_soon(svc);
	else if ((t.backlogged || t.number_pending) && !ash_timer_is_set(&svc->push_timer))
		ash_timer_set(svc->port->timers, &svc->push_timer,
			      svc_now(svc) +
				      (t.backlogged ? BACKLOG_POLL_MS : SVC_NUMBER_MS) * SVC_MS);
}

void push_leader(struct mdm_service *svc)
{
	Pb__Push push = PB__PUSH__INIT;

	push.p_case = PB__PUSH__P_LEADER_ADDRESS;
	push.leader_address = svc->leader_address;
	ash_list_each_safe(it, &svc->sessions) {
		struct mdm_session *s = ash_container_of(it, struct mdm_session, node);

		if (s->role == SVC_SDS || s->role == SVC_SDC)
			svc->port->push(svc->port, s, &push);
	}
}
