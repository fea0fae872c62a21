/* SPDX-License-Identifier: MIT */
/*
 * Gets groups back to their replica count: absent copies whose device is up are built again, those
 * that stay away are made anew elsewhere (ctl_rebuild.c), groups that nobody serves are activated,
 * copies that are one too many are forgotten. What is whole is evened out (ctl_balance.c).
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/clean.h"
#include "common/base/coverage.h"
#include "common/base/switches.h"
#include "mdm/core/control/activation.h"
#include "mdm/core/control/dissent.h"
#include "mdm/core/control/repair_int.h"
#include "mdm/core/state/hooks.h"
#include "mdm/core/state/outage_set.h"
#include "mdm/core/state/returned.h"

#define LOOK_MS 500 /* delays run out without a change of the map */
#define BALANCE_MS 1000
#define SAVE_MS 3600000ull /* for a lost copy of what the others cannot read */
#define READD_MS 1000
#define READD_MAX_MS 300000
#define READD_HALF_MS 3600000 /* an hour without accusation halves the delay */

struct svc_repair {
	uint64_t version; /* of the map at the last round */
	uint64_t due_ns;  /* of the next round if the map does not change */
};

CONTROLLER_STATE(repair, svc_repair)

/* ---------------------------------------------------------------- delays */

static void decay(struct svc_dev *dev, uint64_t now)
{
	while (dev->readd_ms && now - dev->accused_ns >= READD_HALF_MS * SVC_MS) {
		dev->readd_ms /= 2;
		dev->accused_ns += READD_HALF_MS * SVC_MS;
		if (dev->readd_ms < READD_MS)
			dev->readd_ms = 0;
	}
}

void ctl_accused(struct mdm_service *svc, uint64_t device)
{
	struct svc_dev *dev = svc_dev(svc, device);
	uint64_t now = svc_now(svc);

	if (now < dev->readd_ns)
		return; /* the same trouble, told by somebody else */
	decay(dev, now);
	dev->readd_ms = dev->readd_ms ? 2 * dev->readd_ms : READD_MS;
	if (dev->readd_ms > READD_MAX_MS)
		dev->readd_ms = READD_MAX_MS;
	dev->accused_ns = now;
	dev->readd_ns = now + dev->readd_ms * SVC_MS;
	svc_trace(svc, ASH_LOG_WARN, "event=device_accused device=%s back_in_ms=%u",
		  mdm_name(svc->st, PB__KIND__KIND_DEVICE, device), dev->readd_ms);
}

bool repair_deserves_retry(const struct repair *r, const struct svc_dev *dev)
{
	return dev->readd_ms <= READD_MS && r->now >= dev->readd_ns;
}

void repair_shorten_delays(const struct repair *r, const struct mdm_row *row)
{
	for (unsigned i = 0; i < row->replicas; i++) {
		struct svc_dev *dev = svc_dev(r->svc, row->replica[i].device);

		if (row->replica[i].state == ASH_REPLICA_ABSENT)
			dev->readd_ns = MIN(dev->readd_ns, r->now + READD_MS * SVC_MS);
	}
}

/* ---------------------------------------------------------------- what a row needs */

void repair_add(struct repair *r, const struct mdm_rows *rows, uint32_t pg, Pb__PgAction action,
		uint64_t device)
{
	Pb__PgChange *c = &r->change[r->n];
	const Pb__Device *dev = mdm_device(r->svc->st, device);

	assert(r->n < REPAIR_BATCH_MAX && pg < rows->pg_count);
	/* Only a replacement names a device that the PG lacks; a backup's last set may name any. */
	ASH_ASSERT_SLOW(action == PB__PG_ACTION__PG_ACTIVATE ||
			(mdm_row_find(&rows->row[pg], device) < 0) ==
				(action == PB__PG_ACTION__PG_REPLACE));
	/* Builds and handovers need a primary, and only a PG without one is activated. */
	ASH_ASSERT_SLOW(action == PB__PG_ACTION__PG_FORGET || action == PB__PG_ACTION__PG_DROP ||
			!rows->row[pg].primary == (action == PB__PG_ACTION__PG_ACTIVATE));
	pb__pg_change__init(c);
	c->action = action;
	c->pool = rows->pool;
	c->pg = pg;
	c->expect_gen = rows->row[pg].gen;
	c->device = device;
	c->incarnation = dev ? dev->incarnation : 0;
	c->though_leaving = dev && dev->leaving;
	r->list[r->n++] = c;
}

bool repair_part(struct repair *r, const struct mdm_rows *rows, uint32_t pg, uint64_t device,
		 uint64_t to)
{
	const struct mdm_row *row = &rows->row[pg];
	bool leads = row->replica[row->primary - 1].device == device;

	if (!leads)
		repair_add(r, rows, pg, PB__PG_ACTION__PG_DROP, device);
	else if (!row->handover)
		repair_add(r, rows, pg, PB__PG_ACTION__PG_HANDOVER, to);
	return !leads;
}

const struct svc_dev *repair_usable(const struct repair *r, uint64_t device)
{
	const struct svc_dev *dev = ash_htab_get(&r->svc->devs, device);

	return dev && dev->usable ? dev : NULL;
}

bool repair_full(const struct repair *r, uint64_t device)
{
	const struct svc_dev *dev = ash_htab_get(&r->svc->devs, device);

	return dev && r->now < dev->full_ns;
}

bool repair_reaches(const struct repair *r, const struct mdm_row *row, uint64_t device)
{
	uint64_t primary = row->replica[row->primary - 1].device;

	return links_known(r->svc, primary) && !links_silent_ms(r->svc, primary, device) &&
	       !links_cut_ns(r->svc, device) && !links_yields(r->svc, device, primary);
}

bool repair_parted(const struct repair *r, const struct mdm_row *row, uint64_t device)
{
	uint32_t ms = links_silent_ms(r->svc, row->replica[row->primary - 1].device, device);

	return ms && ms >= rebuild_grace_ms(r, device);
}

static void activate(struct repair *r, const struct mdm_rows *rows, uint32_t pg)
{
	const struct mdm_row *row = &rows->row[pg];
	uint64_t best = 0;

	if (!ASH_RULE(LAST_SET)) {
		for (unsigned i = 0; i < row->replicas; i++)
			if (repair_usable(r, row->replica[i].device))
				best = row->replica[i].device;
		if (best)
			repair_add(r, rows, pg, PB__PG_ACTION__PG_ACTIVATE, best);
		return;
	}
	best = mdm_outage_candidate(r->svc->st, row).device;
	if (best && r->now >= activation_due_ns(r->svc, row, r->now))
		repair_add(r, rows, pg, PB__PG_ACTION__PG_ACTIVATE, best);
	else if (best)
		r->waiting = true;
}

static bool is_sidelined(const struct repair *r, const struct mdm_replica *c)
{
	return r->sidelined && mdm_is_sidelined(mdm_device(r->svc->st, c->device));
}

static bool catches_up_sooner(const struct repair *r, const struct mdm_replica *a,
			      const struct mdm_replica *b)
{
	if (a->left_gen && b->left_gen && is_sidelined(r, a) != is_sidelined(r, b))
		return is_sidelined(r, b);
	return a->left_gen > b->left_gen;
}

static bool may_resync(struct repair *r, const struct mdm_row *row, const struct mdm_replica *c)
{
	const struct svc_dev *dev = repair_usable(r, c->device);
	bool ready;

	if (c->state != ASH_REPLICA_ABSENT || !dev || mdm_is_away(r->svc->st, c->device) ||
	    plan_conflicts(r, row, c->device) || sideline_spares(r, row, c->device))
		return false;
	ready = r->now >= dev->readd_ns && !repair_full(r, c->device) &&
		repair_reaches(r, row, c->device);
	r->waiting |= !ready;
	return ready;
}

/* A late replica catches up without waiting for another's resync. Return: there is one. */
static bool admit_late_replica(struct repair *r, const struct mdm_rows *rows, uint32_t pg)
{
	const struct mdm_row *row = &rows->row[pg];

	for (const struct mdm_replica *c = row->replica; c < row->replica + row->replicas; c++)
		if (c->returned == ASH_RETURN_AWAITED && may_resync(r, row, c)) {
			repair_add(r, rows, pg, PB__PG_ACTION__PG_BUILD, c->device);
			return true;
		}
	return false;
}

/* Of the absent copies the one that has least to catch up with. */
void repair_build(struct repair *r, const struct mdm_rows *rows, uint32_t pg)
{
	const struct mdm_row *row = &rows->row[pg];
	const struct mdm_replica *best = NULL;

	if (!links_known(r->svc, row->replica[row->primary - 1].device)) {
		r->waiting = true; /* for its next heartbeat: a new leader knows nothing yet */
		return;
	}
	for (unsigned i = 0; i < row->replicas; i++) {
		const struct mdm_replica *c = &row->replica[i];

		if (may_resync(r, row, c) && (!best || catches_up_sooner(r, c, best)))
			best = c;
	}
	if (best && is_sidelined(r, best) && rebuild_has_fast_target(r, rows, pg))
		rebuild_extra(r, rows, pg);
	else if (best)
		repair_add(r, rows, pg, PB__PG_ACTION__PG_BUILD, best->device);
	else
		rebuild_replace(r, rows, pg);
}

bool repair_may_save(const struct repair *r, const struct mdm_row *row, const struct mdm_replica *c)
{
	const struct svc_dev *d = ash_htab_get(&r->svc->devs, c->device);
	uint32_t pg = (uint32_t)(row - mdm_rows(r->svc->st, r->pool->id)->row);

	if (c->state != ASH_REPLICA_ABSENT || !c->left_gen || !d || d->full_ns || !row->primary ||
	    !health_is_damaged(r->svc, row->replica[row->primary - 1].device, pg) ||
	    mdm_device(r->svc->st, c->device)->state == PB__DEVICE_STATE__DEVICE_FAILED)
		return false;
	return d->usable ? !rebuild_lost(r, c->device) : r->now - d->gone_ns < SAVE_MS * SVC_MS;
}

/* It is to stay, nothing has taken its place meanwhile, and it was away for maintenance, is
 * the only one at its site, or may have what the others have not. */
static bool comes_back(const struct repair *r, const struct mdm_row *row,
		       const struct mdm_replica *c)
{
	const struct mdm_state *st = r->svc->st;
	int site = mdm_pool_site_of(st, r->pool, c->device);
	bool site_needs = site >= 0 && !mdm_row_at_site(st, r->pool, row, site);

	if (!c->left_gen || mdm_device(st, c->device)->leaving ||
	    plan_unit_taken(r, row, c->device))
		return false;
	return ((site_needs || mdm_is_maintained(st, c->device)) && !rebuild_lost(r, c->device)) ||
	       repair_may_save(r, row, c);
}

/* What the primary could not read for the newest copy it tells with its next heartbeat. */
static bool has_told(const struct repair *r, const struct mdm_row *row)
{
	const Pb__Device *dev = mdm_device(r->svc->st, row->replica[row->primary - 1].device);

	return svc_sds(r->svc, dev->sds)->version >= row->gen;
}

/* A copy comes back, though there are others. */
static void fetch_back(struct repair *r, const struct mdm_rows *rows, uint32_t pg, uint64_t device)
{
	const struct svc_dev *d = repair_usable(r, device);

	r->waiting = true;
	if (d && r->now >= d->readd_ns && !repair_full(r, device) &&
	    repair_reaches(r, &rows->row[pg], device) && !mdm_is_away(r->svc->st, device))
		repair_add(r, rows, pg, PB__PG_ACTION__PG_BUILD, device);
}

static void forget_surplus(struct repair *r, const struct mdm_rows *rows, uint32_t pg)
{
	const struct mdm_row *row = &rows->row[pg];
	uint64_t kept = 0;

	if (!has_told(r, row)) {
		r->waiting = true;
		return;
	}
	for (unsigned i = 0; i < row->replicas; i++) {
		uint64_t device = row->replica[i].device;

		if (row->replica[i].state != ASH_REPLICA_ABSENT)
			continue;
		if (comes_back(r, row, &row->replica[i])) {
			kept = device;
			continue;
		}
		repair_add(r, rows, pg, PB__PG_ACTION__PG_FORGET, device);
		return; /* one at a time: the gen moves on */
	}
	if (kept)
		fetch_back(r, rows, pg, kept);
}

/* Another copy is as good, cannot be kept equal to it, and serves more clients. The primary keeps
 * copies equal: two others need not hear each other. */
static bool yields(struct repair *r, const struct mdm_row *row, unsigned i)
{
	for (unsigned j = 0; mdm_replica_is_current(&row->replica[i]) && j < row->replicas; j++)
		if ((i + 1 == row->primary || j + 1 == row->primary) &&
		    mdm_replica_is_current(&row->replica[j]) &&
		    repair_usable(r, row->replica[j].device) &&
		    links_yields(r->svc, row->replica[i].device, row->replica[j].device))
			return true;
	return false;
}

/*
 * A copy that the others do not reach leaves before anybody has to find out by waiting for it; but
 * not in trust of one that may be dead. Return: there is one.
 */
static bool part_from(struct repair *r, const struct mdm_rows *rows, uint32_t pg)
{
	const struct mdm_row *row = &rows->row[pg];
	unsigned good = 0, silent = 0;
	uint64_t cut = 0;

	for (unsigned i = 0; i < row->replicas; i++) {
		uint64_t device = row->replica[i].device;

		if (row->replica[i].state == ASH_REPLICA_ABSENT)
			continue;
		if (links_cut_ns(r->svc, device) || yields(r, row, i))
			cut = device;
		else if (!mdm_replica_is_current(&row->replica[i]) || !repair_usable(r, device))
			continue;
		else if (svc_is_silent(r->svc, mdm_device(r->svc->st, device)->sds))
			silent++;
		else
			good++;
	}
	r->waiting |= cut && silent;
	if (!cut || !good)
		return false;
	repair_add(r, rows, pg, PB__PG_ACTION__PG_DROP, cut);
	r->list[r->n - 1]->reason = "its SDS is partitioned from its peers";
	ctl_accused(r->svc, cut);
	return true;
}

/*
 * A stale replica at a site that has its share is never resynced. While the other site is down it
 * would stay in the row, and the ledger would count it as holding the PG's current data.
 */
static bool forget_stale_at_full_site(struct repair *r, const struct mdm_rows *rows, uint32_t pg)
{
	const struct mdm_row *row = &rows->row[pg];

	if (!mdm_pool_is_stretched(r->pool) || !has_told(r, row))
		return false;
	for (const struct mdm_replica *c = row->replica; c < row->replica + row->replicas; c++) {
		int site = mdm_pool_site_of(r->svc->st, r->pool, c->device);

		if (c->state != ASH_REPLICA_ABSENT || !repair_usable(r, c->device) || site < 0 ||
		    !plan_site_full(r, row, site, 0) || comes_back(r, row, c))
			continue;
		ASH_COVER("stale_replica_at_full_site");
		repair_add(r, rows, pg, PB__PG_ACTION__PG_FORGET, c->device);
		return true;
	}
	return false;
}

static void restore_replicas(struct repair *r, const struct mdm_rows *rows, uint32_t pg)
{
	if (!forget_stale_at_full_site(r, rows, pg))
		repair_build(r, rows, pg);
}

static void look_at(struct repair *r, const struct mdm_rows *rows, uint32_t pg)
{
	const struct mdm_row *row = &rows->row[pg];
	unsigned in_sync = 0, building = 0, required = mdm_row_required(r->pool, row);

	for (unsigned i = 0; i < row->replicas; i++) {
		in_sync += row->replica[i].state == ASH_REPLICA_IN_SYNC;
		building += row->replica[i].state == ASH_REPLICA_BUILDING;
	}
	r->degraded += row->gen && in_sync < required;
	r->rebuilding += row->primary && in_sync < required && building;
	if (maintain_row(r, rows, pg) || (r->cut && part_from(r, rows, pg)) ||
	    sideline_row(r, rows, pg) || (r->rehearsal && rehearse_row(r, rows, pg)))
		return;
	if (in_sync >= required && row->replicas > in_sync + building)
		forget_surplus(r, rows, pg);
	else if (!row->primary && row->last_count && !r->suspended)
		activate(r, rows, pg);
	else if (row->primary && in_sync < required && !building)
		restore_replicas(r, rows, pg);
	else if (row->primary && in_sync < required &&
		 !(in_sync + building < required && admit_late_replica(r, rows, pg)))
		rebuild_yield(r, rows, pg);
}

/* ---------------------------------------------------------------- rounds */

static void follow_devices(struct mdm_service *svc, uint64_t now)
{
	groups_count(svc);
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		struct svc_dev *d = svc_dev(svc, dev->id);
		bool can = mdm_device_usable(svc->st, dev);

		decay(d, now);
		/* It may have gone and come back between two looks. */
		if (can && (!d->usable || d->incarnation != dev->incarnation))
			d->usable_since_ns = now;
		if (d->incarnation != dev->incarnation || !d->groups[ASH_REPLICA_ABSENT])
			d->full_ns = 0;
		if (can)
			d->gone_ns = 0;
		else if (!d->gone_ns || mdm_is_away(svc->st, dev->id))
			d->gone_ns = now; /* the grace begins when the maintenance ends */
		if (!mdm_is_away(svc->st, dev->id) && !dev->rehearsed)
			d->away_ns = 0;
		else if (!d->away_ns)
			d->away_ns = now;
		d->usable = can;
		d->incarnation = dev->incarnation;
	}
}

static void on_repaired(struct mdm_service *svc, void *arg, int result,
			const struct mdm_result *res)
{
	repair_look_again(svc); /* there may be more to do */
}

static void propose(struct repair *r)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdPgBatch batch = PB__CMD_PG_BATCH__INIT;

	batch.n_changes = r->n;
	batch.changes = r->list;
	cmd.c_case = PB__COMMAND__C_PG_BATCH;
	cmd.pg_batch = &batch;
	proposer_submit(r->svc, PROPOSER_REPAIR, &cmd, on_repaired, NULL);
}

static void report_completion(struct repair *r, struct svc_pool *p)
{
	p->was_degraded |= r->degraded > 0;
	/* A full batch ends the scan early. */
	if (r->degraded || !p->was_degraded || r->n >= REPAIR_BATCH_MAX)
		return;
	ctl_pool_event(r->svc, r->pool, PB__SEVERITY__SEV_INFO, "REBUILD_COMPLETED",
		       "rebuild complete; every PG has %s in-sync replicas",
		       mdm_replicas_word(r->pool));
	p->was_degraded = false;
}

static bool can_wait(const struct repair *r, const struct mdm_row *row)
{
	return r->replicas > ASH_REPLICAS_DEFAULT && mdm_row_is_redundant(row);
}

static void look_at_pool(struct repair *r, const Pb__Pool *pool)
{
	const struct mdm_rows *rows = mdm_rows(r->svc->st, pool->id);
	struct svc_pool *p = svc_pool(r->svc, pool->id);

	r->pool = pool;
	r->suspended = dissent_suspends(r->svc, pool->domain);
	r->waiting |= r->suspended;
	r->sidelined = mdm_sideline_first(r->svc->st, pool);
	r->waiting |= r->sidelined != NULL; /* for heartbeats, and for bad blocks */
	r->replicas = ash_pool_replicas(pool);
	r->counted = r->listed = r->rehearsing = false;
	memset(r->left, 0, sizeof(r->left));
	room_forget(p, r->now);
	r->stuck = r->no_extra = r->waits = r->resting = r->rebuilding = r->degraded = 0;
	/* The most exposed PGs get the batch, and the free space, first. */
	for (uint32_t pg = 0; pg < rows->pg_count && r->n < REPAIR_BATCH_MAX; pg++)
		if (!can_wait(r, &rows->row[pg]))
			look_at(r, rows, pg);
	for (uint32_t pg = 0; pg < rows->pg_count && r->n < REPAIR_BATCH_MAX; pg++)
		if (can_wait(r, &rows->row[pg]))
			look_at(r, rows, pg);
	if (r->worn)
		worn_look(r, rows);
	/* Rounds follow each other quickly while much is rebuilt, and nothing new begins then. */
	if (!r->rebuilding || r->now >= p->balance_ns) {
		p->balance_ns = r->now + BALANCE_MS * SVC_MS;
		balance_pool(r, rows);
		progress_look(r->svc, &p->work[SVC_REBALANCE], r->off);
		if (r->n < REPAIR_BATCH_MAX)
			p->surveyed_ns = r->now;
	}
	p->stuck = r->stuck;
	p->no_extra = r->no_extra;
	p->waits = r->waits;
	p->resting = r->resting;
	progress_look(r->svc, &p->work[SVC_REBUILD], r->degraded);
	report_completion(r, p);
}

/* Its last volume may be gone, and with it all that was to be done. */
static void forget_work(struct mdm_service *svc, const Pb__Pool *pool)
{
	struct svc_pool *p = svc_pool(svc, pool->id);

	p->stuck = p->no_extra = p->waits = p->resting = p->roles_off = 0;
	p->was_degraded = false;
	p->surveyed_ns = svc_now(svc);
	for (unsigned i = 0; i < SVC_WORKS; i++)
		progress_look(svc, &p->work[i], 0);
}

static void ctl_repair(struct mdm_service *svc, uint64_t now)
{
	struct repair r = {.svc = svc, .now = now};

	if (!proposer_is_ready(svc, PROPOSER_REPAIR, now) ||
	    (repair_of(svc)->version == svc->st->version && now < repair_of(svc)->due_ns))
		return;
	repair_of(svc)->version = svc->st->version;
	follow_devices(svc, now);
	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds) {
		const struct svc_sds *known = svc_sds(svc, sds->id);

		r.maintenance |= sds->maintenance != PB__MAINTENANCE__MAINTENANCE_NONE;
		r.cut |= known->torn_ns != 0;
	}
	r.waiting = r.cut;
	r.worn = worn_any(svc);
	r.rehearsal = mdm_rehearsal_running(svc->st);
	r.change = ash_xcalloc(REPAIR_BATCH_MAX, sizeof(*r.change));
	r.list = ash_xcalloc(REPAIR_BATCH_MAX, sizeof(*r.list));
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (pool->had_volume)
			look_at_pool(&r, pool);
		else
			forget_work(svc, pool);
	repair_of(svc)->due_ns = r.waiting ? now + LOOK_MS * SVC_MS : ASH_TIME_NEVER;
	if (r.n)
		propose(&r);
	free(r.change);
	free(r.list);
}

void repair_look_again(struct mdm_service *svc)
{
	repair_of(svc)->version = UINT64_MAX;
}

void repair_look_by(struct mdm_service *svc, uint64_t ns)
{
	if (repair_of(svc)->due_ns > ns)
		repair_of(svc)->due_ns = ns;
}

const struct controller repair_controller = {
	.state_bytes = sizeof(struct svc_repair),
	.start = repair_look_again,
	.tick = ctl_repair,
};
