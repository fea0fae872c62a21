// SPDX-License-Identifier: MIT
#include "mdm/core/control/outage.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/plural.h"
#include "common/base/units.h"
#include "common/map/replicas.h"
#include "mdm/core/state/history.h"
#include "mdm/core/state/members.h"
#include "mdm/core/state/reasons.h"
#include "mdm/core/state/write_minimum.h"

#define CHECK_MS 250
#define NO_LEADER_MS 5000   /* an ordinary election is over by then */
#define ELECTION_MS 1000    /* the SDSs then begin to back off in their search for a leader */
#define MDM_SILENT_MS 2000  /* on top of the second in which a member counts as recent */
#define UNAVAILABLE_MS 1000 /* shorter gaps are part of a failover */
#define OBJECT_BYTES 128
#define WRITES_KEY (1ULL << 63)

/* Since when something has been wrong, as this leader has seen it. */
struct fault {
	uint64_t since_ns; /* 0: it is not */
	uint64_t version;  /* pools: of the map in which @pgs were counted */
	uint32_t pgs;
};

struct svc_outage {
	struct mdm_service *svc;
	struct ash_timer timer;
	char last_leader[128]; /* address; kept until the state tells whether it is a manager */
	bool seen_leader;      /* since this process started */
	uint64_t started_ns;
	uint64_t no_leader_ns; /* 0: a manager leads */
	uint64_t ended_ns;     /* of the last outage that outlasted an election; 0: none */
	bool announce;	       /* this leadership has not been reported yet */
	Pb__Event *notice;     /* about the present outage, or NULL */
	uint64_t notices;
	struct ash_htab faults; /* by pool id, with WRITES_KEY too, and by complement of MDM id */
	uint64_t check_ns;
};

static __attribute__((format(printf, 5, 6))) void raise_event(struct mdm_service *svc,
							      Pb__Severity severity,
							      const char *code, const char *object,
							      const char *fmt, ...)
{
	char text[400];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	proposer_raise(svc, PROPOSER_OUTAGE, severity, code, object, text);
}

/* True if the window has a @begin event about @object, and no @end event after it. */
static bool is_reported(const struct mdm_state *st, const char *object, const char *begin,
			const char *end)
{
	for (size_t i = st->events_count; i-- > mdm_history_window(st);) {
		const Pb__Event *e = st->events[i];

		if (!strcmp(e->object, object) &&
		    (!strcmp(e->code, begin) || !strcmp(e->code, end)))
			return !strcmp(e->code, begin);
	}
	return false;
}

static struct fault *fault_of(struct svc_outage *o, uint64_t key)
{
	struct fault *f = ash_htab_get(&o->faults, key);

	if (!f) {
		f = ash_xcalloc(1, sizeof(*f));
		if (ash_htab_put(&o->faults, key, f))
			abort();
	}
	return f;
}

/* Returns whether the fault has lasted for @ms. */
static bool lasts(struct fault *f, bool present, uint64_t now, uint64_t ms)
{
	f->since_ns = !present ? 0 : f->since_ns ? f->since_ns : now;
	return present && now - f->since_ns >= ms * SVC_MS;
}

static void forget_faults(struct svc_outage *o)
{
	struct fault *f;

	for (size_t at = 0; (f = ash_htab_next(&o->faults, &at, NULL));)
		free(f);
	ash_htab_done(&o->faults);
	memset(&o->faults, 0, sizeof(o->faults));
}

/* ---------------------------------------------------------------- quorum, on every MDM */

static const char *own_name(const struct mdm_service *svc)
{
	return mdm_name(svc->st, PB__KIND__KIND_MDM, svc->own_id);
}

static bool is_tie_breaker(const struct mdm_state *st, const char *address)
{
	MDM_EACH(st, PB__KIND__KIND_MDM, Pb__MdmMember, m)
		if (!strcmp(m->client_address, address))
			return m->role == PB__MDM_ROLE__MDM_TIE_BREAKER;
	return false;
}

/* A process that has just started cannot know, and assumes so. */
static bool outlasts_election(const struct svc_outage *o)
{
	return !o->seen_leader ||
	       (o->no_leader_ns && svc_now(o->svc) - o->no_leader_ns >= ELECTION_MS * SVC_MS);
}

static void end_outage(struct svc_outage *o)
{
	if (outlasts_election(o))
		o->ended_ns = svc_now(o->svc);
	o->seen_leader = true;
	o->no_leader_ns = 0;
	ash_pb_free(o->notice);
	o->notice = NULL;
}

static void raise_notice(struct svc_outage *o)
{
	struct mdm_service *svc = o->svc;
	char object[OBJECT_BYTES], text[400];
	Pb__Event e = PB__EVENT__INIT;

	snprintf(object, sizeof(object), "mdm:%s", own_name(svc));
	snprintf(text, sizeof(text),
		 "MDM \"%s\" has found no leader for %d s; changes and SDS failover need a "
		 "majority of the MDMs, including a manager; see `ashlar status`",
		 own_name(svc), NO_LEADER_MS / 1000);
	e.unix_ms = svc_unix_ms(svc);
	e.severity = PB__SEVERITY__SEV_CRITICAL;
	e.code = (char *)"MDM_QUORUM_LOST";
	e.object = object;
	e.message = text;
	o->notice = ash_pb_clone(&e);
	o->notices++;
	svc_trace(svc, ASH_LOG_ERROR, "event=quorum_lost after_s=%d", NO_LEADER_MS / 1000);
}

static void watch_leader(struct svc_outage *o)
{
	struct mdm_service *svc = o->svc;
	uint64_t now = svc_now(svc);

	if (!svc->st->system)
		return;
	if (*o->last_leader && !is_tie_breaker(svc->st, o->last_leader))
		end_outage(o);
	if (svc->leader || !*svc->leader_address)
		*o->last_leader = '\0';
	if (svc->leader && !svc->tie_breaker)
		return; /* outage_tick() reports the outage and ends it */
	if (!o->no_leader_ns)
		o->no_leader_ns = now;
	if (!o->notice && now - o->no_leader_ns >= NO_LEADER_MS * SVC_MS)
		raise_notice(o);
}

static void on_timer(struct ash_timer *timer)
{
	struct svc_outage *o = ash_container_of(timer, struct svc_outage, timer);

	watch_leader(o);
	ash_timer_set(o->svc->port->timers, timer, svc_now(o->svc) + CHECK_MS * SVC_MS);
}

const Pb__Event *outage_next_notice(const struct mdm_service *svc, uint64_t *cursor)
{
	const struct svc_outage *o = svc->outage;

	if (*cursor == o->notices || !o->notice)
		return NULL;
	*cursor = o->notices;
	return o->notice;
}

/* ---------------------------------------------------------------- the leader's events */

static void report_quorum(struct svc_outage *o, uint64_t now)
{
	struct mdm_service *svc = o->svc;
	char object[OBJECT_BYTES], length[ASH_QUANTITY_TEXT];
	uint64_t ms = o->no_leader_ns ? (now - o->no_leader_ns) / SVC_MS : 0;

	if (o->seen_leader && ms < NO_LEADER_MS)
		return;
	snprintf(object, sizeof(object), "system:%s", svc->st->system->name);
	if (o->seen_leader)
		raise_event(svc, PB__SEVERITY__SEV_CRITICAL, "MDM_QUORUM_LOST", object,
			    "the cluster had no MDM leader for the last %s; changes and SDS "
			    "failover were suspended",
			    ash_duration_format(ms / 1000, length));
	else
		raise_event(svc, PB__SEVERITY__SEV_CRITICAL, "MDM_QUORUM_LOST", object,
			    "the cluster had no MDM leader when MDM \"%s\" started; changes and "
			    "SDS failover were suspended",
			    own_name(svc));
	raise_event(svc, PB__SEVERITY__SEV_INFO, "MDM_QUORUM_RESTORED", object,
		    "the MDMs have a quorum again");
}

static void report_leader(struct mdm_service *svc)
{
	const char *code = "MDM_LEADER_CHANGED";
	char object[OBJECT_BYTES];
	size_t i = svc->st->events_count;

	snprintf(object, sizeof(object), "mdm:%s", own_name(svc));
	while (i && strcmp(svc->st->events[i - 1]->code, code) != 0)
		i--;
	if (!i || strcmp(svc->st->events[i - 1]->object, object) != 0)
		raise_event(svc, PB__SEVERITY__SEV_INFO, code, object,
			    "MDM \"%s\" is now the leader", own_name(svc));
}

static void watch_members(struct svc_outage *o, uint64_t now)
{
	struct mdm_service *svc = o->svc;
	struct mdm_peer peers[MEMBERS_PEERS_MAX];
	size_t count = svc->port->peers(svc->port, peers, MEMBERS_PEERS_MAX);

	for (const struct mdm_peer *p = peers; p < peers + count; p++) {
		const Pb__MdmMember *m = mdm_find(svc->st, PB__KIND__KIND_MDM, p->id);
		char object[OBJECT_BYTES];
		bool down, reported;

		if (!m || p->part != MDM_PART_VOTES)
			continue;
		snprintf(object, sizeof(object), "mdm:%s", m->name);
		down = lasts(fault_of(o, ~p->id), !p->recent, now, MDM_SILENT_MS);
		reported = is_reported(svc->st, object, "MDM_DOWN", "MDM_UP");
		if (down && !reported)
			raise_event(svc, PB__SEVERITY__SEV_ERROR, "MDM_DOWN", object,
				    "MDM \"%s\" (%s) does not respond, so the quorum is at risk; "
				    "start it, or see `ashlar mdm replace --help`",
				    m->name, m->client_address);
		else if (p->recent && reported)
			raise_event(svc, PB__SEVERITY__SEV_INFO, "MDM_UP", object,
				    "MDM \"%s\" responds again", m->name);
	}
}

static uint32_t count_unavailable(const struct mdm_state *st, const Pb__Pool *pool)
{
	const struct mdm_rows *rows = mdm_rows(st, pool->id);
	uint32_t count = 0;

	for (uint32_t pg = 0; pg < rows->pg_count && pool->had_volume; pg++)
		count += rows->row[pg].replicas && !rows->row[pg].primary;
	return count;
}

static void watch_pool(struct svc_outage *o, const Pb__Pool *pool, uint64_t now)
{
	struct mdm_service *svc = o->svc;
	struct fault *f = fault_of(o, pool->id);
	char object[OBJECT_BYTES];
	bool unavailable, reported;

	if (f->version == svc->st->version && !f->pgs)
		return;
	if (f->version != svc->st->version)
		f->pgs = count_unavailable(svc->st, pool);
	f->version = svc->st->version;
	snprintf(object, sizeof(object), "pool:%s", pool->name);
	unavailable = lasts(f, f->pgs, now, UNAVAILABLE_MS);
	reported = is_reported(svc->st, object, "DATA_UNAVAILABLE", "DATA_AVAILABLE");
	if (unavailable && !reported)
		raise_event(svc, PB__SEVERITY__SEV_CRITICAL, "DATA_UNAVAILABLE", object,
			    "%s \"%s\": no in-sync replica is online for %u PG%s, so their "
			    "I/O blocks; restore the SDSs and devices that `ashlar status` names",
			    mdm_pool_noun(pool->name), pool->name, ASH_PLURAL(f->pgs));
	else if (!f->pgs && reported)
		raise_event(svc, PB__SEVERITY__SEV_INFO, "DATA_AVAILABLE", object,
			    "%s \"%s\": all PGs are available again", mdm_pool_noun(pool->name),
			    pool->name);
}

static uint32_t count_write_blocked(const struct mdm_state *st, const Pb__Pool *pool)
{
	return mdm_pgs_below(st, pool, ash_pool_write_minimum(pool));
}

/* Return: the end of a sentence that begins with the pool's name. */
static const char *describe_blocked_writes(const struct mdm_state *st, const Pb__Pool *pool,
					   uint32_t pgs, char text[ASH_ERROR_TEXT])
{
	char override[MDM_OVERRIDE_BYTES];

	snprintf(
		text, ASH_ERROR_TEXT,
		"writes to %u PG%s wait for a second current replica; to accept them on one, run %s",
		ASH_PLURAL(pgs), mdm_minimum_override(st, pool, override));
	return text;
}

/* Writes have not resumed while a PG has no primary at all. */
static void watch_writes(struct svc_outage *o, const Pb__Pool *pool, uint64_t now)
{
	struct mdm_service *svc = o->svc;
	struct fault *f = fault_of(o, pool->id ^ WRITES_KEY);
	char object[OBJECT_BYTES], text[ASH_ERROR_TEXT];
	bool blocked, reported;

	if (f->version == svc->st->version && !f->pgs)
		return;
	if (f->version != svc->st->version)
		f->pgs = count_write_blocked(svc->st, pool);
	f->version = svc->st->version;
	snprintf(object, sizeof(object), "pool:%s", pool->name);
	blocked = lasts(f, f->pgs, now, UNAVAILABLE_MS);
	reported = is_reported(svc->st, object, "WRITES_BLOCKED", "WRITES_RESUMED");
	if (blocked && !reported)
		raise_event(svc, PB__SEVERITY__SEV_CRITICAL, "WRITES_BLOCKED", object,
			    "storage pool \"%s\": %s", pool->name,
			    describe_blocked_writes(svc->st, pool, f->pgs, text));
	else if (!f->pgs && reported && !fault_of(o, pool->id)->pgs)
		raise_event(svc, PB__SEVERITY__SEV_INFO, "WRITES_RESUMED", object,
			    "storage pool \"%s\": no write waits for the write minimum any more",
			    pool->name);
}

static void report_writes(struct mdm_service *svc, Pb__QueryReply *q)
{
	for (size_t i = 0; i < q->n_pools; i++) {
		Pb__PoolStatus *s = q->pools[i];
		const Pb__Pool *pool = mdm_pool(svc->st, s->pool);
		size_t first = q->n_reasons;
		char text[ASH_ERROR_TEXT];

		s->write_blocked_pgs = count_write_blocked(svc->st, pool);
		if (!s->write_blocked_pgs)
			continue;
		mdm_reason_add_pool(
			q, MDM_FAILED, "WRITES_BLOCKED", s, "%s",
			describe_blocked_writes(svc->st, pool, s->write_blocked_pgs, text));
		mdm_reasons_qualify_pool(svc->st, q, first, pool);
	}
}

/* On a leader that serves. */
static void outage_tick(struct mdm_service *svc, uint64_t now)
{
	struct svc_outage *o = svc->outage;

	if (now < o->check_ns || proposer_in_flight(svc, PROPOSER_OUTAGE))
		return;
	o->check_ns = now + CHECK_MS * SVC_MS;
	if (o->announce) {
		report_quorum(o, now);
		report_leader(svc);
		o->announce = false;
	}
	end_outage(o);
	if (svc->port->peers)
		watch_members(o, now);
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		watch_pool(o, pool, now);
		if (pool->min_write_replicas && !pool->table)
			watch_writes(o, pool, now);
	}
}

/* ---------------------------------------------------------------- life cycle */

void outage_role(struct mdm_service *svc, bool was_leader)
{
	struct svc_outage *o = svc->outage;

	if (svc->leader && !was_leader) {
		forget_faults(o);
		/* The first leader of a new system has no predecessor. */
		o->announce = svc->port->peers && svc->st->system;
	}
	if (!svc->port->peers)
		return;
	if (!svc->leader && *svc->leader_address)
		snprintf(o->last_leader, sizeof(o->last_leader), "%s", svc->leader_address);
	watch_leader(o);
}

uint64_t outage_ended_ns(struct mdm_service *svc)
{
	const struct svc_outage *o = svc->outage;

	if (!o->announce)
		return 0;
	return outlasts_election(o) ? svc_now(svc) : o->ended_ns;
}

void outage_describe(struct mdm_service *svc, Pb__QueryReply *q)
{
	const struct svc_outage *o = svc->outage;
	uint64_t since_ns = o->seen_leader ? o->no_leader_ns : o->started_ns;

	if (svc_serves(svc) || (o->seen_leader && !since_ns))
		return;
	q->leaderless_s = (uint32_t)((svc_now(svc) - since_ns) / (1000 * SVC_MS));
	q->started_leaderless = !o->seen_leader;
}

void outage_init(struct mdm_service *svc)
{
	svc->outage = ash_xcalloc(1, sizeof(*svc->outage));
	svc->outage->svc = svc;
	svc->outage->started_ns = svc_now(svc);
	svc->outage->timer.fn = on_timer;
	if (svc->port->peers)
		on_timer(&svc->outage->timer);
}

void outage_done(struct mdm_service *svc)
{
	ash_timer_cancel(svc->port->timers, &svc->outage->timer);
	forget_faults(svc->outage);
	ash_pb_free(svc->outage->notice);
	free(svc->outage);
}

const struct controller outage_controller = {
	.tick = outage_tick,
	.report = report_writes,
	.part = REPORT_DATA,
};
