// SPDX-License-Identifier: MIT
/* Decides when a pool's PGs are split, and when a migration begins and ends. */
#include "common/base/gate.h"
#include "common/map/replicas.h"
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/control/migration/regroup.h"
#include "mdm/core/control/sealing/sealing.h"
#include "mdm/core/state/gate.h"

#define CLIENTS_MS 3000	   /* until a new leader has heard from the running clients */
#define AUTO_WAIT_MS 60000 /* devices mostly come in numbers */
#define AUTO_REPLICAS_MIN 16
#define QUEUE_LOOK_MS 250

struct svc_regroup {
	uint64_t since_ns;   /* first tick of this leadership */
	uint64_t queue_ns;   /* next look at queued migrations and at PG counts */
	size_t reserved_for; /* number of migrations at the last one */
};

CONTROLLER_STATE(regroup, svc_regroup)

/* ---------------------------------------------------------------- older clients */

static bool is_old_client(const struct mdm_session *s)
{
	return s->role == SVC_SDC && s->sdc && !(s->features & ASH_GATE_LAYOUT);
}

static bool maps_vtree(const struct mdm_state *st, uint64_t sdc, uint64_t vtree)
{
	MDM_EACH(st, PB__KIND__KIND_MAPPING, Pb__Mapping, m)
		if (m->sdc == sdc && mdm_volume(st, m->volume)->vtree == vtree)
			return true;
	return false;
}

/* A client receives the pools and volumes of all mappings of its SDC, opened or not. */
static struct ash_error check_sessions(struct mdm_service *svc, const Pb__CmdLayoutStep *c)
{
	bool grows = c->step == PB__LAYOUT_STEP__LAYOUT_GROW;

	if (!grows && c->step != PB__LAYOUT_STEP__LAYOUT_FORK)
		return ash_error_ok();
	ash_list_each(it, &svc->sessions) {
		const struct mdm_session *s = ash_container_of(it, struct mdm_session, node);
		const Pb__Sdc *sdc = is_old_client(s) ? mdm_sdc(svc->st, s->sdc) : NULL;

		if (sdc &&
		    (grows ? mdm_sdc_caches(sdc, c->pool) : maps_vtree(svc->st, sdc->id, c->vtree)))
			return ash_error_make(
				ASH_E_IN_USE,
				"SDC \"%s\" runs a client older than 0.3.0 that %s; "
				"upgrade it, and reload its kernel module if it has one",
				sdc->name,
				grows ? "may have cached the pool" : "has the volume mapped");
	}
	if (svc->st->table[PB__KIND__KIND_SDC].count &&
	    (!regroup_of(svc)->since_ns ||
	     svc_now(svc) < regroup_of(svc)->since_ns + CLIENTS_MS * SVC_MS))
		return ash_error_make(ASH_E_STALE, "the MDM leader has just changed");
	return ash_error_ok();
}

/* ---------------------------------------------------------------- steps */

static uint64_t oldest_map(struct mdm_service *svc, uint64_t domain)
{
	uint64_t version = svc->st->version;

	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		if (sds->up && sds->domain == domain && svc_sds(svc, sds->id)->version < version)
			version = svc_sds(svc, sds->id)->version;
	return version;
}

static Pb__CmdLayoutStep step_of(struct mdm_service *svc, const Pb__Pool *pool,
				 const Pb__Migration *m)
{
	Pb__CmdLayoutStep c = PB__CMD_LAYOUT_STEP__INIT;

	c.pool = pool->id;
	c.as_of = oldest_map(svc, pool->domain);
	if (!m) {
		c.pg_count = regroup_pg_goal(svc, pool);
		return c;
	}
	c.vtree = m->vtree;
	if (!mdm_vtree_volume(svc->st, m->vtree))
		c.step = PB__LAYOUT_STEP__LAYOUT_DROP;
	else if (!m->table)
		c.step = PB__LAYOUT_STEP__LAYOUT_FORK;
	else if (mdm_table_has_extra_replica(svc->st, mdm_pool(svc->st, m->table)))
		c.step = PB__LAYOUT_STEP__LAYOUT_SHRINK;
	else
		c.step = PB__LAYOUT_STEP__LAYOUT_FOLD;
	return c;
}

static Pb__Command command_of(Pb__CmdLayoutStep *c)
{
	Pb__Command cmd = PB__COMMAND__INIT;

	cmd.c_case = PB__COMMAND__C_LAYOUT_STEP;
	cmd.layout_step = c;
	return cmd;
}

/* Splits and forks restart the pool's resync sessions, which could starve a rebuild. */
static struct ash_error check_rebuild(struct mdm_service *svc, const Pb__CmdLayoutStep *c)
{
	const struct svc_pool *p = svc_pool(svc, c->pool);

	if ((c->step == PB__LAYOUT_STEP__LAYOUT_GROW || c->step == PB__LAYOUT_STEP__LAYOUT_FORK) &&
	    p->work[SVC_REBUILD].left > p->stuck + p->resting + p->waits)
		return ash_error_make(ASH_E_STALE, "storage pool \"%s\" is being rebuilt",
				      mdm_name(svc->st, PB__KIND__KIND_POOL, c->pool));
	return ash_error_ok();
}

static struct ash_error check_sealed(struct mdm_service *svc, const Pb__CmdLayoutStep *c)
{
	bool shrinks = c->step == PB__LAYOUT_STEP__LAYOUT_SHRINK;
	const Pb__Pool *table;

	if (!shrinks && c->step != PB__LAYOUT_STEP__LAYOUT_FOLD)
		return ash_error_ok();
	table = mdm_pool(svc->st, mdm_migration(mdm_pool(svc->st, c->pool), c->vtree)->table);
	/* Chunks are unsealed only once the extra replica has left the source. */
	if (shrinks && !mdm_pool_seals(table))
		return ash_error_ok();
	return seal_check_arrived(svc, table);
}

/* Prefers the reasons that need an operator. */
static struct ash_error blocker(struct mdm_service *svc, Pb__CmdLayoutStep *c)
{
	Pb__Command cmd = command_of(c);
	struct ash_error sessions = check_sessions(svc, c), state = mdm_check(svc->st, &cmd);

	if (!ash_failed(&state))
		state = check_rebuild(svc, c);
	if (!ash_failed(&state))
		state = check_sealed(svc, c);
	return sessions.code == ASH_E_IN_USE || !ash_failed(&state) ? sessions : state;
}

struct ash_error regroup_growth_blocker(struct mdm_service *svc, const Pb__Pool *pool)
{
	Pb__CmdLayoutStep c = step_of(svc, pool, NULL);

	return blocker(svc, &c);
}

struct ash_error regroup_migration_blocker(struct mdm_service *svc, const Pb__Pool *source,
					   const Pb__Migration *m)
{
	Pb__CmdLayoutStep c = step_of(svc, source, m);

	return blocker(svc, &c);
}

static void on_applied(struct mdm_service *svc, void *arg, int result, const struct mdm_result *res)
{
	ledger_of(svc)->stale = true;
}

static void try_step(struct mdm_service *svc, const Pb__Pool *pool, const Pb__Migration *m)
{
	Pb__CmdLayoutStep c = step_of(svc, pool, m);
	Pb__Command cmd = command_of(&c);
	struct ash_error err = blocker(svc, &c);

	if (ash_failed(&err))
		return;
	proposer_submit(svc, PROPOSER_REGROUP, &cmd, on_applied, NULL);
}

/* ---------------------------------------------------------------- automatic growth */

uint32_t regroup_good_count(const Pb__Pool *pool, uint32_t devices)
{
	uint32_t count = pool->pg_count;

	while (count < MDM_PG_MAX && count * ash_pool_replicas(pool) < devices * MDM_REPLICAS_GOOD)
		count *= 2;
	return count;
}

/* 0 while the devices have enough replicas. */
static uint32_t automatic_count(const struct mdm_state *st, const Pb__Pool *pool)
{
	uint32_t devices = 0, count = pool->pg_count, replicas = ash_pool_replicas(pool);

	if (pool->fixed_pgs)
		return 0;
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		devices += dev->pool == pool->id && !dev->leaving &&
			   dev->state != PB__DEVICE_STATE__DEVICE_FAILED;
	if (count * replicas >= devices * AUTO_REPLICAS_MIN)
		return 0;
	count = regroup_good_count(pool, devices);
	return count > pool->pg_count ? count : 0;
}

static void watch_count(struct mdm_service *svc, const Pb__Pool *pool, uint64_t now)
{
	struct svc_pool *p = svc_pool(svc, pool->id);
	uint32_t count = automatic_count(svc->st, pool);

	/* A failure may change the number of devices. */
	if (count != p->auto_pgs || (p->work[SVC_REBUILD].left > p->stuck + p->resting))
		p->auto_pgs_ns = now + AUTO_WAIT_MS * SVC_MS;
	p->auto_pgs = count;
}

uint32_t regroup_pg_goal(struct mdm_service *svc, const Pb__Pool *pool)
{
	const struct svc_pool *p = svc_pool(svc, pool->id);

	if (pool->pg_goal)
		return pool->pg_goal;
	if (pool->fixed_pgs || p->auto_pgs <= pool->pg_count || svc_now(svc) < p->auto_pgs_ns)
		return 0;
	return p->auto_pgs;
}

/* ---------------------------------------------------------------- the tick */

/* Proposes splits, forks and folds, one at a time. */
static void ctl_regroup(struct mdm_service *svc, uint64_t now)
{
	struct svc_regroup *g = regroup_of(svc);
	bool slow = now >= g->queue_ns;

	if (!g->since_ns)
		g->since_ns = now;
	if (!mdm_gate_enabled(svc->st, ASH_GATE_LAYOUT))
		return;
	if (slow)
		g->queue_ns = now + QUEUE_LOOK_MS * SVC_MS;
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		if (slow)
			watch_count(svc, pool, now);
		if (!proposer_in_flight(svc, PROPOSER_REGROUP) && regroup_pg_goal(svc, pool))
			try_step(svc, pool, NULL);
	}
	MDM_EACH_MIGRATION(svc->st, source, m)
		if (!proposer_in_flight(svc, PROPOSER_REGROUP) && (m->table || slow))
			try_step(svc, source, m);
}

const struct controller regroup_controller = {
	.state_bytes = sizeof(struct svc_regroup),
	.tick = ctl_regroup,
};
