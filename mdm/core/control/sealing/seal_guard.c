// SPDX-License-Identifier: MIT
/* Decides whether devices may go, given the shards that they hold. Without reports, none may. */
#include <inttypes.h>
#include <sys/param.h>

#include "common/base/switches.h"
#include "mdm/core/control/sealing/sealing.h"
#include "mdm/core/state/reasons.h"

static bool is_readable(const struct mdm_state *st, const Pb__Device *dev)
{
	return mdm_shard_state(st, dev) <= ASH_SHARDS_DRAIN;
}

static bool holds_for(const Pb__Pool *pool, const Pb__Device *dev)
{
	return pool->had_volume && dev->number && dev->incarnation &&
	       mdm_pool_has_holder(pool, dev->pool);
}

bool seal_is_stranded(struct mdm_service *svc, const Pb__Pool *pool, const Pb__Device *dev)
{
	const struct seal_table *t;

	if (!holds_for(pool, dev) || mdm_shard_state(svc->st, dev) != ASH_SHARDS_DRAIN)
		return false;
	t = seal_table(svc, pool->id);
	return t->sum.lost && !seal_named(svc, dev) && svc_dev(svc, dev->id)->stats.shards;
}

/* The holders of one pool, divided into an object's devices and the others. */
struct holders {
	unsigned inside, readable; /* the object's that stubs may name */
	bool of_lost;		   /* one of them holds a shard of a lost chunk */
	const Pb__Device *silent, *unverified;
};

static struct holders find_holders(struct mdm_service *svc, const Pb__Pool *pool, int kind,
				   uint64_t id, uint64_t asked_ns)
{
	bool current = seal_is_current(seal_table(svc, pool->id));
	struct holders h = {0};

	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		if (!holds_for(pool, dev) || (current && !seal_named(svc, dev)))
			continue;
		if (mdm_belongs(svc->st, dev, kind, id)) {
			h.inside++;
			h.readable += is_readable(svc->st, dev);
			h.of_lost |= seal_holds_lost(svc, dev);
		} else if (is_readable(svc->st, dev)) {
			if (!svc_heard_since(svc, dev->sds, asked_ns) || links_cut_ns(svc, dev->id))
				h.silent = dev;
			if (dev->recheck)
				h.unverified = dev;
		}
	}
	return h;
}

/* The most shards of one chunk that become missing. */
static unsigned loss_of(const struct seal_exposure *e, int kind, unsigned readable)
{
	unsigned most = kind == PB__KIND__KIND_FAULT_SET ? e->per_unit : e->per_server;

	return MIN(readable, MAX(most, 1));
}

static struct ash_error check_known(struct mdm_service *svc, const struct seal_table *t,
				    const struct holders *h)
{
	if (t->assessed != t->since && ASH_RULE(SHARDS_CURRENT))
		return ash_error_make(
			ASH_E_STALE,
			"not all primaries have reported on them since the last change");
	if (h->silent)
		return ash_error_make(ASH_E_STALE,
				      "SDS \"%s\", which holds others, does not respond",
				      mdm_name(svc->st, PB__KIND__KIND_SDS, h->silent->sds));
	if (h->unverified)
		return ash_error_make(ASH_E_STALE,
				      "those on device \"%s\" are still being verified",
				      h->unverified->name);
	return ash_error_ok();
}

struct ash_error seal_check_absence(struct mdm_service *svc, const Pb__Pool *pool, int kind,
				    uint64_t id, bool for_good, uint64_t asked_ns)
{
	const char *noun = mdm_kind_info(kind)->noun, *name = mdm_name(svc->st, kind, id);
	const struct seal_table *t;
	struct ash_error err;
	struct holders h;

	if (!mdm_sealing_in_use(pool) || !ASH_RULE(SHARDS_MARGIN))
		return ash_error_ok();
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (for_good && mdm_belongs(svc->st, dev, kind, id) &&
		    seal_is_stranded(svc, pool, dev))
			return ash_error_make(
				ASH_E_IN_USE,
				"%s \"%s\" is needed: its unreadable shards of lost chunks "
				"of %s \"%s\" may become readable again",
				noun, name, mdm_pool_noun(pool->name), pool->name);
	h = find_holders(svc, pool, kind, id, asked_ns);
	t = seal_table(svc, pool->id);
	if (!(for_good ? h.inside : h.readable))
		return ash_error_ok();
	err = check_known(svc, t, &h);
	if (ash_failed(&err)) {
		ash_error_wrap(&err, "%s \"%s\" may hold needed shards of %s \"%s\": ", noun, name,
			       mdm_pool_noun(pool->name), pool->name);
		return err;
	}
	if (!t->exposure.unavailable &&
	    t->exposure.margin >= loss_of(&t->exposure, kind, h.readable))
		return err;
	return ash_error_make(ASH_E_IN_USE,
			      "%s \"%s\" is needed: without its shards, sealed chunks of %s \"%s\" "
			      "would be unreadable",
			      noun, name, mdm_pool_noun(pool->name), pool->name);
}

struct ash_error seal_check_eviction(struct mdm_service *svc, int kind, uint64_t id)
{
	const struct mdm_seal_change without = {.kind = kind, .id = id};
	char missing[MDM_SEAL_TEXT_BYTES];

	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		const struct seal_counts *sum;
		struct ash_error err;
		struct holders h;

		if (!mdm_sealing_in_use(pool))
			continue;
		h = find_holders(svc, pool, kind, id, 0);
		if (!h.inside)
			continue;
		/* The chunk's other stripes need them, and its reads would wait for the device. */
		if (h.of_lost)
			return ash_error_make(ASH_E_IN_USE,
					      "it holds shards of lost chunks (overwrite or "
					      "discard those, see `ashlar status`)");
		err = seal_check_absence(svc, pool, kind, id, true, 0);
		sum = &seal_table(svc, pool->id)->sum;
		if (ash_failed(&err) || sum->degraded > sum->lost)
			return ash_error_make(ASH_E_IN_USE,
					      "sealed chunks may already lack other shards");
		if (mdm_seal_shortfall(svc->st, pool, &without, missing))
			return ash_error_make(ASH_E_CAPACITY,
					      "its shards cannot be rebuilt on another server");
	}
	return ash_error_ok();
}

static uint64_t shards_named(struct mdm_service *svc, const Pb__Device *dev)
{
	bool current = true;

	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (holds_for(pool, dev))
			current &= seal_is_current(seal_table(svc, pool->id)) ||
				   !ASH_RULE(SHARDS_CURRENT);
	return MAX(seal_named(svc, dev), (uint64_t)!current);
}

uint64_t seal_shards_left(struct mdm_service *svc, const Pb__Device *dev)
{
	const struct svc_dev *d = svc_dev(svc, dev->id);
	uint64_t named;

	if (!mdm_device_holds_shards(svc->st, dev) || !ASH_RULE(SHARDS_DRAIN))
		return 0;
	named = shards_named(svc, dev);
	/* A holder frees a shard only once no replica that can be promoted names it. */
	if (mdm_device_usable(svc->st, dev))
		return MAX(named, d->reported ? d->stats.shards : 1);
	return named;
}

uint64_t seal_shards_to_protect(struct mdm_service *svc, int kind, uint64_t id)
{
	uint64_t left = 0;

	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (mdm_belongs(svc->st, dev, kind, id) && maintain_protects(svc->st, dev->id) &&
		    mdm_device_holds_shards(svc->st, dev))
			left += shards_named(svc, dev);
	return left;
}

uint64_t seal_chunks_to_migrate(struct mdm_service *svc, const Pb__Pool *table)
{
	const struct seal_counts *c;

	if (!mdm_sealing_in_use(table))
		return 0;
	c = &seal_table(svc, table->id)->sum;
	/* Pools that share a cold pool may differ in their codes. */
	return MAX(MAX(c->foreign, c->to_unseal), ASH_RULE(SHARDS_PENDING) ? c->underprotected : 0);
}

struct ash_error seal_check_arrived(struct mdm_service *svc, const Pb__Pool *table)
{
	uint64_t left = seal_chunks_to_migrate(svc, table);
	const struct seal_table *t;

	if (!mdm_sealing_in_use(table))
		return ash_error_ok();
	t = seal_table(svc, table->id);
	if (left && t->sum.lost)
		return ash_error_make(ASH_E_STATE,
				      "%" PRIu64
				      " sealed chunks are lost and cannot move; overwrite "
				      "or discard them",
				      t->sum.lost);
	if (left && t->sum.no_holder)
		return ash_error_make(ASH_E_STATE,
				      "too few devices are up and have room for its shards");
	if (left)
		return ash_error_make(ASH_E_STALE, "%" PRIu64 " sealed chunks are still moving",
				      left);
	if (!seal_is_current(t))
		return ash_error_make(ASH_E_STALE,
				      "not all primaries have reported on sealed chunks");
	return ash_error_ok();
}
