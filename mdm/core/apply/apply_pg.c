/* SPDX-License-Identifier: MIT */
/*
 * The state machine of a placement group. Each change names the gen it was decided at; a mismatch
 * changes nothing and answers with the row as it is. Every change gives the row a new gen.
 *
 * Invariants: copies in sync are in different fault units; one that is built may be in the fault
 * unit of a secondary, whose place it takes when it joins (also on another device of the same SDS),
 * never in that of the primary; an SDS builds one copy of a group at a time; a copy in sync belongs
 * to the present opening of a device that is up; somebody serves exactly when a copy is in sync; an
 * accusation never empties an in-sync set.
 */
#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/clean.h"
#include "common/base/plural.h"
#include "common/base/switches.h"
#include "mdm/core/apply/apply.h"
#include "mdm/core/state/advisories.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/migration/tables.h"
#include "mdm/core/state/outage_set.h"
#include "mdm/core/state/returned.h"
#include "mdm/core/state/row_sound.h"
#include "mdm/core/state/sideline.h"

/* One change on its way through the machine. */
struct change {
	struct mdm_state *st;
	const Pb__PgChange *c;
	const Pb__Pool *pool;
	struct mdm_rows *rows;
	struct mdm_row *row;
	int at; /* of the subject in the row, -1 = not in it */
	const Pb__Device *dev;
};

static struct mdm_replica *subject(const struct change *x)
{
	return &x->row->replica[x->at];
}

/* The subject is open as the change says, and can hold a copy. */
static const char *check_open(const struct change *x)
{
	if (!x->dev || !mdm_table_spans(x->pool, x->dev->pool))
		return "the device is not part of the pool";
	if (!mdm_device_usable(x->st, x->dev))
		return "the device is not up";
	if (ASH_RULE(INCARNATION) && x->c->incarnation != x->dev->incarnation)
		return "the device was reopened concurrently";
	return NULL;
}

/* Another copy that is in the subject's fault unit and not absent; -1 = none. */
static int beside(const struct change *x)
{
	uint64_t unit = mdm_unit_of(x->st, x->c->device);

	for (int i = 0; i < x->row->replicas; i++) {
		const struct mdm_replica *r = &x->row->replica[i];

		if (i != x->at && r->state != ASH_REPLICA_ABSENT &&
		    mdm_unit_of(x->st, r->device) == unit)
			return i;
	}
	return -1;
}

/* Can the subject take the place of that one, which is in its fault unit, when it joins? */
static bool can_follow(const struct change *x, int old)
{
	const struct mdm_row *row = x->row;

	return row->replica[old].state == ASH_REPLICA_IN_SYNC && row->primary &&
	       row->primary != old + 1 && row->handover != old + 1;
}

/* Messages to a copy that is built name the group and the SDS, not the device. */
static bool builds_another(const struct change *x)
{
	for (int i = 0; i < x->row->replicas; i++) {
		const struct mdm_replica *r = &x->row->replica[i];

		if (i != x->at && r->state == ASH_REPLICA_BUILDING &&
		    mdm_device(x->st, r->device)->sds == x->dev->sds)
			return true;
	}
	return false;
}

/* ---------------------------------------------------------------- first placement */

static const char *do_place(struct change *x)
{
	const Pb__PgChange *c = x->c;
	size_t n = c->n_place_devices;

	if (x->pool->had_volume)
		return "the pool has had volumes; its PGs move by rebuilding only";
	if (n < ash_pool_replicas(x->pool) || n > ASH_ROW_REPLICAS_MAX)
		return "a placement names two to four devices";
	for (size_t i = 0; i < n; i++) {
		const Pb__Device *dev = mdm_device(x->st, c->place_devices[i]);

		if (!dev || dev->pool != x->pool->id || !mdm_device_usable(x->st, dev))
			return "a device of the placement is not up in this pool";
		for (size_t k = 0; k < i; k++)
			if (mdm_unit_of(x->st, c->place_devices[k]) == mdm_unit_of(x->st, dev->id))
				return "two replicas would share a fault unit";
	}
	x->row->replicas = (uint8_t)n;
	memset(x->row->replica, 0, sizeof(x->row->replica));
	for (size_t i = 0; i < n; i++) {
		struct mdm_replica *r = &x->row->replica[i];

		r->device = c->place_devices[i];
		r->state = ASH_REPLICA_IN_SYNC;
		r->incarnation = mdm_device(x->st, r->device)->incarnation;
	}
	x->row->primary = 1;
	x->row->handover = x->row->last_count = 0;
	x->row->shrunk_at = x->row->cold_at = 0;
	return NULL;
}

/* ---------------------------------------------------------------- leaving */

static const char *do_drop(struct change *x)
{
	if (x->at < 0)
		return "the device has no replica of this PG";
	if (subject(x)->state == ASH_REPLICA_ABSENT)
		return "the replica is already absent";
	if (ASH_RULE(INCARNATION) && x->c->incarnation &&
	    x->c->incarnation != subject(x)->incarnation)
		return "the device was reopened concurrently";
	if (subject(x)->state == ASH_REPLICA_IN_SYNC &&
	    ash_is_last_replica(mdm_row_current(x->row)))
		return "the last in-sync replica cannot be removed on a peer's report";
	mdm_row_lose(x->st, x->rows, x->c->pg, x->c->device);
	return NULL;
}

static const char *do_forget(struct change *x)
{
	if (x->at < 0)
		return "the device has no replica of this PG";
	for (unsigned i = 0; i < x->row->last_count; i++)
		if (x->row->last[i] == x->c->device)
			return "it is one of the last in-sync replicas of an unavailable PG";
	if (subject(x)->state == ASH_REPLICA_IN_SYNC) {
		if (x->row->primary == x->at + 1)
			return "the replica is the primary; hand over first";
		if (!mdm_row_has_surplus(x->pool, x->row))
			return "the PG has no surplus replica";
		if (ASH_RULE(SITE_KEEP) &&
		    mdm_row_last_at_site(x->st, x->pool, x->row, x->c->device))
			return "it is the last in-sync replica at its site";
	}
	mdm_row_cut(x->row, (unsigned)x->at);
	return NULL;
}

/* ---------------------------------------------------------------- coming back */

static const char *do_build(struct change *x)
{
	const char *why = check_open(x);

	if (why)
		return why;
	if (x->at < 0)
		return "the device has no replica of this PG";
	if (subject(x)->state != ASH_REPLICA_ABSENT)
		return "the replica is not absent";
	if (!x->row->primary)
		return "the PG is unavailable, so there is no rebuild source";
	if (beside(x) >= 0)
		return "another replica is in the same fault unit";
	if (mdm_is_away(x->st, x->c->device))
		return "the device's server is in maintenance";
	subject(x)->returned =
		subject(x)->returned && mdm_return_is_intact(x->st, x->row, subject(x))
			? ASH_RETURN_CATCHING_UP
			: ASH_RETURN_NONE;
	subject(x)->state = ASH_REPLICA_BUILDING;
	subject(x)->incarnation = x->dev->incarnation;
	return NULL;
}

/* A new building copy, known to hold nothing. */
static const char *do_replace(struct change *x)
{
	const char *why = check_open(x);
	struct mdm_replica *r;
	int old;

	if (why)
		return why;
	if (x->at >= 0)
		return "the device has a replica of this PG already";
	if (x->dev->leaving && (!x->c->though_leaving || mdm_row_is_protected(x->pool, x->row)))
		return "the device is being removed";
	if (mdm_is_away(x->st, x->c->device))
		return "the device's server is in maintenance";
	if (!x->row->primary)
		return "the PG is unavailable, so there is no rebuild source";
	if (x->row->replicas == ASH_ROW_REPLICAS_MAX)
		return "the PG has four replicas already; drop one first";
	if (builds_another(x))
		return "the device's server is building another replica of this PG";
	old = beside(x);
	if (old >= 0 && !can_follow(x, old))
		return "another replica is in the same fault unit";
	r = &x->row->replica[x->row->replicas++];
	memset(r, 0, sizeof(*r));
	r->device = x->c->device;
	r->state = ASH_REPLICA_BUILDING;
	r->incarnation = x->dev->incarnation;
	return NULL;
}

/* The proposer is the primary, in the opening that it says. */
static const char *check_proposer(const struct change *x)
{
	const struct mdm_replica *p;
	const Pb__Device *dev;

	if (!x->row->primary)
		return "the PG is unavailable";
	p = &x->row->replica[x->row->primary - 1];
	dev = mdm_device(x->st, p->device);
	if (ASH_RULE(INCARNATION) &&
	    (x->c->proposer_incarnation != p->incarnation || dev->incarnation != p->incarnation))
		return "the primary was reopened concurrently";
	return NULL;
}

static const char *check_building(const struct change *x)
{
	if (x->at < 0 || subject(x)->state != ASH_REPLICA_BUILDING)
		return "the replica is not being built";
	if (ASH_RULE(INCARNATION) && subject(x)->incarnation != x->c->incarnation)
		return "the replica being built is of another opening";
	return NULL;
}

static const char *do_join(struct change *x)
{
	const char *why = check_open(x);
	int old;

	if (!why)
		why = check_proposer(x);
	if (!why)
		why = check_building(x);
	if (why)
		return why;
	old = beside(x);
	if (old >= 0 && !can_follow(x, old))
		return "another replica in sync is in the same fault unit";
	subject(x)->state = ASH_REPLICA_IN_SYNC;
	subject(x)->left_gen = 0;
	if (old >= 0)
		mdm_row_cut(x->row, (unsigned)old);
	return NULL;
}

static const char *do_caught_up(struct change *x)
{
	const char *why = check_proposer(x) ?: check_building(x);

	if (why)
		return why;
	if (subject(x)->returned != ASH_RETURN_CATCHING_UP)
		return "the replica is not catching up";
	subject(x)->returned = ASH_RETURN_PROMOTABLE;
	return NULL;
}

/* A new copy goes from the row, so that another place can be found. One that was in sync stays: it
 * may get room, and has most of what it needs. */
static const char *do_no_room(struct change *x)
{
	const char *why = check_proposer(x);

	if (!why)
		why = check_building(x);
	if (why)
		return why;
	if (subject(x)->left_gen)
		mdm_replica_depart(x->st, subject(x));
	else
		mdm_row_cut(x->row, (unsigned)x->at);
	return NULL;
}

static bool in_last_set(const struct mdm_row *row, uint64_t device)
{
	for (unsigned i = 0; i < row->last_count; i++)
		if (row->last[i] == device)
			return true;
	return false;
}

/*
 * A restarted replica cannot tell damage from its last writes without a witness. In a power cut,
 * one with a volatile cache may have lost those writes, so using it has to fail the next flush.
 */
static bool needs_cold_witness(struct change *x)
{
	struct mdm_outage_set set = mdm_outage_set(x->st, x->row);
	bool any_cold = false;

	if (x->dev->write_back || x->dev->incarnation == subject(x)->incarnation ||
	    !mdm_gate_enabled(x->st, ASH_GATE_LABEL_WITNESSES))
		return false;
	for (unsigned i = 0; i < set.count; i++) {
		const Pb__Device *dev = mdm_device(x->st, set.device[i]);
		int at = mdm_row_find(x->row, set.device[i]);

		if (at < 0 || at == x->at)
			continue;
		if (mdm_device_cold(dev, x->row->replica[at].incarnation))
			any_cold = true;
		else if (dev->state == PB__DEVICE_STATE__DEVICE_UP)
			return false;
	}
	return any_cold;
}

/* The subject has the data; the replica that was to take its place in the fault unit has not. */
static void stop_successor(const struct change *x)
{
	int at = beside(x);

	if (at >= 0 && !mdm_replica_is_current(&x->row->replica[at]))
		x->row->replica[at].state = ASH_REPLICA_ABSENT;
}

/* Protected maintenance has kept its replica in sync because no other has taken its place yet. */
static bool stays_away(const struct mdm_state *st, const Pb__Device *dev)
{
	return mdm_is_away(st, dev->id) &&
	       (mdm_sds(st, dev->sds)->maintenance != PB__MAINTENANCE__MAINTENANCE_PROTECTED ||
		!mdm_gate_enabled(st, ASH_GATE_OUTAGES));
}

/* Nothing has been served yet, so the other members that are back have nothing to catch up. */
static void keep_last_set(const struct change *x)
{
	for (int i = 0; i < x->row->replicas; i++) {
		struct mdm_replica *r = &x->row->replica[i];
		Pb__PgChange c = *x->c;
		struct change build = *x;

		if (r->state != ASH_REPLICA_ABSENT || !r->left_gen ||
		    !in_last_set(x->row, r->device))
			continue;
		build.c = &c;
		build.at = i;
		build.dev = mdm_device(x->st, r->device);
		c.device = r->device;
		c.incarnation = build.dev->incarnation;
		r->returned = ASH_RETURN_AWAITED;
		if (!mdm_return_is_intact(x->st, x->row, r) || check_open(&build) ||
		    stays_away(x->st, build.dev))
			continue;
		stop_successor(&build);
		if (beside(&build) >= 0)
			continue;
		r->state = ASH_REPLICA_BUILDING;
		r->incarnation = build.dev->incarnation;
		r->returned = ASH_RETURN_PROMOTABLE;
	}
}

/* After an outage of the whole set: it narrows to the subject before anything is served. */
static const char *do_activate(struct change *x)
{
	const char *why = check_open(x);

	if (why)
		return why;
	if (x->row->primary)
		return "the PG is served";
	if (x->at < 0 || (ASH_RULE(LAST_SET) && !in_last_set(x->row, x->c->device)))
		return "the device is not one of the last replicas in sync";
	/* Clients that have unflushed writes there are to hear of it at their next flush. */
	if (ASH_RULE(COLD_FLUSH) &&
	    (mdm_device_cold(x->dev, subject(x)->incarnation) || needs_cold_witness(x)))
		x->row->cold_at = x->st->making;
	subject(x)->state = ASH_REPLICA_IN_SYNC;
	subject(x)->incarnation = x->dev->incarnation;
	subject(x)->left_gen = 0;
	x->row->primary = (uint8_t)(x->at + 1);
	mdm_row_part_from_primary(x->st, x->row);
	if (mdm_gate_enabled(x->st, ASH_GATE_PROTECTED_RESTARTS) && ASH_RULE(RETURN_REQUIRED))
		keep_last_set(x);
	x->row->last_count = 0;
	return NULL;
}

/* ---------------------------------------------------------------- roles */

/* Ends all promises, so the hand-over too: it can be asked for again. */
static const char *do_bump(struct change *x)
{
	x->row->handover = 0;
	return x->row->gen ? NULL : "the PG is not placed";
}

static const char *do_handover(struct change *x)
{
	if (x->at < 0 || subject(x)->state != ASH_REPLICA_IN_SYNC)
		return "only a replica in sync can become primary";
	if (x->row->primary == x->at + 1)
		return "the replica is already the primary";
	if (x->row->handover == x->at + 1)
		return "the handover is in progress";
	if (beside(x) >= 0)
		return "a replica that will take its place is being built";
	if (mdm_is_away(x->st, x->c->device))
		return "the device's server is in maintenance";
	if (ASH_RULE(INCARNATION) && x->c->incarnation &&
	    x->c->incarnation != subject(x)->incarnation)
		return "the device was reopened concurrently";
	x->row->handover = (uint8_t)(x->at + 1);
	return NULL;
}

/* The old primary has stopped and drained, so it may stay, as a secondary in sync. */
static const char *do_handed(struct change *x)
{
	const char *why = check_proposer(x);

	if (why)
		return why;
	if (x->at < 0 || x->row->handover != x->at + 1)
		return "no handover to this device is in progress";
	if (ASH_RULE(INCARNATION) && x->c->incarnation &&
	    x->c->incarnation != subject(x)->incarnation)
		return "the device was reopened concurrently";
	x->row->primary = x->row->handover;
	x->row->handover = 0;
	mdm_row_end_returns(x->st, x->row, ASH_RETURN_CATCHING_UP);
	return NULL;
}

/* ---------------------------------------------------------------- batches */

static const char *do_change(struct change *x)
{
	const Pb__PgChange *c = x->c;

	if (!x->pool || c->pg >= x->rows->pg_count)
		return "there is no such PG";
	x->row = &x->rows->row[c->pg];
	if (ASH_RULE(EXPECT_GEN) && c->expect_gen != x->row->gen)
		return "the PG has another generation now";
	x->at = mdm_row_find(x->row, c->device);
	x->dev = mdm_device(x->st, c->device);
	switch (c->action) {
	case PB__PG_ACTION__PG_PLACE:
		return do_place(x);
	case PB__PG_ACTION__PG_DROP:
		return do_drop(x);
	case PB__PG_ACTION__PG_JOIN:
		return do_join(x);
	case PB__PG_ACTION__PG_BUMP:
		return do_bump(x);
	case PB__PG_ACTION__PG_BUILD:
		return do_build(x);
	case PB__PG_ACTION__PG_ACTIVATE:
		return do_activate(x);
	case PB__PG_ACTION__PG_REPLACE:
		return do_replace(x);
	case PB__PG_ACTION__PG_FORGET:
		return do_forget(x);
	case PB__PG_ACTION__PG_HANDOVER:
		return do_handover(x);
	case PB__PG_ACTION__PG_HANDED:
		return do_handed(x);
	case PB__PG_ACTION__PG_NO_ROOM:
		return do_no_room(x);
	case PB__PG_ACTION__PG_CAUGHT_UP:
		return do_caught_up(x);
	default:
		return "the action is unknown to this MDM";
	}
}

static uint64_t primary_of(const struct mdm_row *row)
{
	return row->primary ? row->replica[row->primary - 1].device : 0;
}

static bool had_state(const struct mdm_row *old, uint64_t device, uint8_t state)
{
	int at = mdm_row_find(old, device);

	return at >= 0 && old->replica[at].state == state;
}

/* A replica that is new in the in-sync set. */
static void assert_admission(const struct change *x, const struct mdm_row *old,
			     const struct mdm_replica *r)
{
	if (x->c->action == PB__PG_ACTION__PG_DROP) {
		assert(mdm_replica_is_promotable(&old->replica[mdm_row_find(old, r->device)]));
		return;
	}
	assert(r->device == x->c->device && !r->left_gen);
	ASH_ASSERT_RULE(INCARNATION, r->incarnation == x->dev->incarnation);
	if (old->primary)
		assert(had_state(old, r->device, ASH_REPLICA_BUILDING));
	else
		ASH_ASSERT_RULE(LAST_SET, in_last_set(old, r->device));
}

/* A replica that has left the in-sync set. */
static void assert_departure(const struct change *x, const struct mdm_row *old, uint64_t device)
{
	const struct mdm_row *row = x->row;
	int at = mdm_row_find(row, device);

	/* Only a surplus or replaced one is forgotten. */
	if (at < 0) {
		assert(mdm_row_in_sync(row) >=
		       MIN(mdm_row_in_sync(old), ash_pool_replicas(x->pool)));
		return;
	}
	/* Its resync covers the writes since left_gen, which the SDSs stamp because of shrunk_at.
	 */
	assert(row->replica[at].state == ASH_REPLICA_ABSENT &&
	       row->replica[at].left_gen == x->st->making);
	assert(row->shrunk_at == x->st->making);
}

/* An accepted loss ranks the stale replicas by when they ceased to be current. */
static void assert_current_until(const struct change *x, uint64_t device)
{
	int at = mdm_row_find(x->row, device);

	if (at >= 0 && !mdm_replica_is_current(&x->row->replica[at]) &&
	    mdm_gate_enabled(x->st, ASH_GATE_OUTAGES))
		ASH_ASSERT_RULE(CURRENT_UNTIL,
				mdm_replica_stale_since(&x->row->replica[at]) == x->st->making);
}

/* A replica whose build has begun. */
static void assert_build(const struct change *x, const struct mdm_row *old,
			 const struct mdm_replica *r)
{
	int was = mdm_row_find(old, r->device);

	assert(old->primary ? r->device == x->c->device : in_last_set(old, r->device));
	assert(r->incarnation == mdm_device(x->st, r->device)->incarnation);
	/* A stale replica keeps the start of its absence, and a new one is copied in full. */
	assert(r->left_gen == (was < 0 ? 0 : old->replica[was].left_gen));
}

static void assert_members(const struct change *x, const struct mdm_row *old)
{
	const struct mdm_row *row = x->row;

	for (const struct mdm_replica *r = row->replica; r < row->replica + row->replicas; r++) {
		if (had_state(old, r->device, r->state))
			continue;
		if (r->state == ASH_REPLICA_IN_SYNC)
			assert_admission(x, old, r);
		else if (r->state == ASH_REPLICA_BUILDING)
			assert_build(x, old, r);
	}
	for (const struct mdm_replica *r = old->replica; r < old->replica + old->replicas; r++) {
		if (r->state == ASH_REPLICA_IN_SYNC && !had_state(row, r->device, r->state))
			assert_departure(x, old, r->device);
		if (mdm_replica_is_current(r))
			assert_current_until(x, r->device);
		/* An unavailable PG keeps every replica that may have its newest data. */
		assert(row->primary || !in_last_set(old, r->device) ||
		       mdm_row_find(row, r->device) >= 0);
	}
}

/* What every accepted change of a sound row guarantees, whichever command asked for it. */
static void assert_transition(const struct change *x, const struct mdm_row *old)
{
	const struct mdm_row *row = x->row;

	ASH_ASSERT_RULE(EXPECT_GEN, x->c->expect_gen == old->gen);
	assert(mdm_row_is_sound(row));
	assert(row->primary || !old->primary);
	if (x->c->action == PB__PG_ACTION__PG_PLACE)
		return;
	/* An SDS tells a failover from a handover by shrunk_at. */
	if (old->primary && primary_of(row) != primary_of(old))
		assert(row->shrunk_at == x->st->making ||
		       (old->handover &&
			primary_of(row) == old->replica[old->handover - 1].device));
	/* Only an outage of all replicas can lose unflushed writes. */
	assert(row->cold_at == old->cold_at || !old->primary);
	assert_members(x, old);
}

static Pb__PgAnswer *answer(struct mdm_state *st, const Pb__PgChange *c)
{
	struct change x = {.st = st, .c = c, .pool = mdm_pool(st, c->pool), .at = -1};
	Pb__PgAnswer *a = ash_xcalloc(1, sizeof(*a));
	struct mdm_row old = {0};
	const char *why;

	pb__pg_answer__init(a);
	x.rows = x.pool ? mdm_rows(st, c->pool) : NULL;
	if (x.rows && c->pg < x.rows->pg_count)
		old = x.rows->row[c->pg];
	why = do_change(&x);
	if (!why && mdm_row_is_sound(&old))
		assert_transition(&x, &old);
	a->action = c->action;
	a->applied = !why;
	mdm_set_string(&a->why, why);
	if (!why)
		mdm_row_touch(st, x.rows, c->pg);
	/* Where nobody serves nobody is in sync, and the reverse. */
	if (x.row)
		assert(!x.row->primary == !mdm_row_in_sync(x.row));
	if (x.row)
		a->row = mdm_row_pb(x.rows, c->pg);
	return a;
}

static struct ash_error batch_check(const struct mdm_state *st, const void *body)
{
	return ash_error_ok(); /* each change is judged alone, when it is applied */
}

struct tally {
	unsigned dropped, activated, alone, cold, replaced;
	const Pb__PgChange *drop, *activate, *activate_alone, *replace;
};

/* One line per batch, not per group. */
static void tell(struct mdm_state *st, const struct tally *t)
{
	if (t->dropped)
		mdm_event(st, PB__SEVERITY__SEV_WARNING, "COPIES_DROPPED", PB__KIND__KIND_DEVICE,
			  mdm_name(st, PB__KIND__KIND_DEVICE, t->drop->device),
			  "%u replica%s taken out of service, the first on device \"%s\": %s",
			  ASH_PLURAL(t->dropped),
			  mdm_name(st, PB__KIND__KIND_DEVICE, t->drop->device),
			  *t->drop->reason ? t->drop->reason : "no reason given");
	if (t->replaced)
		mdm_event(st, PB__SEVERITY__SEV_INFO, "COPIES_REPLACED", PB__KIND__KIND_POOL,
			  mdm_name(st, PB__KIND__KIND_POOL, t->replace->pool),
			  "rebuilding %u replica%s, the first on device \"%s\"",
			  ASH_PLURAL(t->replaced),
			  mdm_name(st, PB__KIND__KIND_DEVICE, t->replace->device));
	if (t->activated)
		mdm_event(st, PB__SEVERITY__SEV_INFO, "GROUPS_ACTIVATED", PB__KIND__KIND_POOL,
			  mdm_name(st, PB__KIND__KIND_POOL, t->activate->pool),
			  "%u PG%s available again after an outage of all replicas",
			  ASH_PLURAL(t->activated));
	if (t->alone)
		mdm_event(
			st, PB__SEVERITY__SEV_WARNING, "ACTIVATED_ALONE", PB__KIND__KIND_POOL,
			mdm_name(st, PB__KIND__KIND_POOL, t->activate_alone->pool),
			"%u PG%s activated from a single replica that had crashed, the first on "
			"device \"%s\": if a disk has lost the end of its journal, changes of the "
			"last second before the outage are undone",
			ASH_PLURAL(t->alone),
			mdm_name(st, PB__KIND__KIND_DEVICE, t->activate_alone->device));
	if (t->cold)
		mdm_event(st, PB__SEVERITY__SEV_WARNING, "CACHES_LOST", PB__KIND__KIND_POOL,
			  mdm_name(st, PB__KIND__KIND_POOL, t->activate->pool),
			  "all replicas of %u PG%s lost their volatile caches: unflushed "
			  "writes may be lost, and affected clients get an error at their "
			  "next flush",
			  ASH_PLURAL(t->cold));
}

static bool is_degraded(const struct mdm_state *st, const Pb__PgChange *c)
{
	return !mdm_row_is_protected(mdm_pool(st, c->pool), &mdm_rows(st, c->pool)->row[c->pg]);
}

/* Maintenance and sidelining have events of their own. Accusations give a reason. */
static bool is_planned_drop(const struct mdm_state *st, const Pb__PgChange *c)
{
	return mdm_is_away(st, c->device) ||
	       (mdm_is_sidelined(mdm_device(st, c->device)) && !*c->reason);
}

/* Whether @c would activate a replica that has crashed, and did not go down alone. */
static bool may_need_redo(const struct mdm_state *st, const Pb__PgChange *c)
{
	const struct mdm_rows *rows = mdm_rows(st, c->pool);
	const struct mdm_row *row = rows && c->pg < rows->pg_count ? &rows->row[c->pg] : NULL;
	const Pb__Device *dev = mdm_device(st, c->device);
	int at = row && dev ? mdm_row_find(row, dev->id) : -1;

	return at >= 0 && row->last_count > 1 && mdm_replica_crash(dev, &row->replica[at]);
}

static void batch_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdPgBatch *c = body;
	struct tally t = {0};

	res->answers_count = c->n_changes;
	res->answers = ash_xcalloc(c->n_changes, sizeof(*res->answers));
	for (size_t i = 0; i < c->n_changes; i++) {
		const Pb__PgChange *change = c->changes[i];
		bool needs_redo =
			change->action == PB__PG_ACTION__PG_ACTIVATE && may_need_redo(st, change);

		res->answers[i] = answer(st, change);
		if (!res->answers[i]->applied)
			continue;
		if (needs_redo &&
		    mdm_row_current(&mdm_rows(st, change->pool)->row[change->pg]) == 1 &&
		    !t.alone++)
			t.activate_alone = change;
		if (change->action == PB__PG_ACTION__PG_DROP && !is_planned_drop(st, change) &&
		    !t.dropped++)
			t.drop = change;
		if (change->action == PB__PG_ACTION__PG_ACTIVATE && !t.activated++)
			t.activate = change;
		if (change->action == PB__PG_ACTION__PG_ACTIVATE &&
		    res->answers[i]->row->cold_at == res->answers[i]->row->gen) {
			t.cold++;
			mdm_advisory_raise(st, PB__ADVISORY_KIND__ADVISORY_CACHES_LOST,
					   change->pool);
		}
		/* A third copy only moves: the leader tells of that as a whole. */
		if (change->action == PB__PG_ACTION__PG_REPLACE && is_degraded(st, change) &&
		    !t.replaced++)
			t.replace = change;
	}
	tell(st, &t);
}

const struct mdm_verb mdm_verb_pg_batch = {batch_check, batch_apply};
