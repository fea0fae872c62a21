// SPDX-License-Identifier: MIT
/* The sealing settings of pools and volumes, and the topology changes that they rule out. */
#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "mdm/core/apply/sealing/sealing.h"
#include "mdm/core/apply/snapshots/vtree.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/migration/tables.h"

#define CODE_FIELDS "erasure_code|shards_per_fault_set"

/* ---------------------------------------------------------------- pools: checks */

void mdm_pool_preview(const Pb__Pool *pool, const Pb__CmdPoolSet *c, struct mdm_pool_preview *ret)
{
	const Pb__PoolSealing *given = c->sealing;
	Pb__Sealing *s = &ret->sealing;

	ret->pool = mdm_pool_with_layout(pool, c->layout);
	if (c->media && c->media->require_encryption)
		ret->pool.require_encryption =
			c->media->require_encryption == PB__TOGGLE__TOGGLE_ON;
	if (!given)
		return;
	*s = pool->sealing ? *pool->sealing : (Pb__Sealing)PB__SEALING__INIT;
	ret->pool.sealing = s;
	if (given->has_compression)
		s->compression = given->compression;
	if (given->compression_level)
		s->compression_level = given->compression_level;
	if (given->has_erasure_code)
		s->erasure_code = strcmp(given->erasure_code, "off") ? given->erasure_code : "";
	if (given->shards_per_fault_set)
		s->shards_per_fault_set = given->shards_per_fault_set;
	else if (!*s->erasure_code)
		s->shards_per_fault_set = 0;
	if (given->has_cold_pool)
		s->cold_pool = given->cold_pool;
}

struct ash_error mdm_check_compression_level(const struct mdm_state *st, uint32_t level)
{
	if (level > ASH_COMPRESSION_LEVEL_MAX)
		return ash_error_invalid("compression_level",
					 "compression level %u is outside 1..%u", level,
					 ASH_COMPRESSION_LEVEL_MAX);
	return level ? mdm_gate_require(st, ASH_GATE_COMPRESSION_LEVELS, "a compression level")
		     : ash_error_ok();
}

struct ash_error mdm_check_code(const Pb__Pool *then)
{
	const Pb__Sealing *s = then->sealing;
	unsigned data = 1, parity = 1;
	int err = *s->erasure_code ? ash_code_parse(s->erasure_code, &data, &parity) : 0;

	if (err || parity >= ASH_REPLICAS_MAX)
		return ash_error_invalid(
			"erasure_code",
			"\"%.20s\" is not a supported erasure code; use off, or K+M with 1 or 2 "
			"parity shards and at most %u shards in all",
			s->erasure_code, ASH_CODE_SHARDS_MAX);
	if (parity >= ash_pool_replicas(then))
		return ash_error_invalid(
			"erasure_code|replicas",
			"storage pool \"%s\": erasure code %s needs three replicas, because recent "
			"writes and the shards' locations must survive as much",
			then->name, s->erasure_code);
	if (s->shards_per_fault_set > parity)
		return ash_error_invalid(
			CODE_FIELDS,
			"storage pool \"%s\": %u shards per fault set need an erasure code with as "
			"many parity shards, or the loss of a fault set would lose data",
			then->name, s->shards_per_fault_set);
	return ash_error_ok();
}

static bool same_sites(const Pb__Pool *a, const Pb__Pool *b)
{
	for (size_t i = 0; i < a->n_sites; i++)
		if (mdm_pool_site(b, a->sites[i]) < 0)
			return false;
	return a->n_sites == b->n_sites;
}

static struct ash_error check_cold_pool(const Pb__Pool *pool, const Pb__Pool *cold)
{
	if (cold->id == pool->id || cold->domain != pool->domain)
		return ash_error_invalid(
			"cold_pool",
			"storage pool \"%s\": the cold pool must be another pool of its protection domain",
			pool->name);
	if (pool->require_encryption && !cold->require_encryption)
		return ash_error_for(
			"cold_pool|require_encryption", ASH_E_STATE,
			"storage pool \"%s\" requires encryption, so its cold pool \"%s\" must too",
			pool->name, cold->name);
	if (mdm_pool_is_stretched(pool) && !same_sites(pool, cold))
		return ash_error_for(
			"cold_pool|sites", ASH_E_STATE,
			"storage pool \"%s\" is stretched, so its cold pool \"%s\" must have the same sites",
			pool->name, cold->name);
	return ash_error_ok();
}

/* The pool's own cold pool, and the pools whose cold pool it is. */
static struct ash_error check_tiers(const struct mdm_state *st, const Pb__Pool *then)
{
	uint64_t id = then->sealing ? then->sealing->cold_pool : 0;
	const Pb__Pool *cold = mdm_pool(st, id);
	struct ash_error err = ash_error_ok();

	if (id && (!cold || cold->table))
		return ash_error_in("cold_pool", mdm_no_such(PB__KIND__KIND_POOL, id));
	if (id)
		err = check_cold_pool(then, cold);
	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (!ash_failed(&err) && !pool->table && pool->sealing &&
		    pool->sealing->cold_pool == then->id)
			err = check_cold_pool(pool, then);
	return err;
}

/* Relaxing a layout must stay possible after devices have been lost. */
static bool needs_more(const Pb__Pool *pool, const Pb__Pool *then)
{
	struct ash_sealing a = ash_pool_sealing(pool), b = ash_pool_sealing(then);

	return a.data_shards != b.data_shards || a.parity_shards < b.parity_shards ||
	       a.shard_pool != b.shard_pool || a.shards_per_fault_set > b.shards_per_fault_set ||
	       (then->n_sites &&
		(pool->n_sites != then->n_sites || a.parity_shards != b.parity_shards));
}

static struct ash_error check_places(const struct mdm_state *st, const Pb__Pool *pool,
				     const Pb__Pool *then)
{
	char missing[MDM_SEAL_TEXT_BYTES];

	if (!needs_more(pool, then) || !mdm_seal_shortfall(st, then, NULL, missing))
		return ash_error_ok();
	return ash_error_for(CODE_FIELDS "|cold_pool", ASH_E_CAPACITY,
			     "storage pool \"%s\": %s; add devices", then->name, missing);
}

/* Fewer replicas are an explicit request, and do not count. */
static struct ash_error check_survival(const Pb__Pool *pool, const Pb__Pool *then)
{
	char was[MDM_SEAL_TEXT_BYTES], will[MDM_SEAL_TEXT_BYTES];
	struct ash_survival before, after = mdm_pool_survival(then);
	Pb__Pool unsealed = *pool;

	if (ash_pool_replicas(then) < ash_pool_replicas(pool))
		unsealed.replicas = then->replicas;
	before = mdm_pool_survival(&unsealed);
	if (after.servers >= before.servers && after.units >= before.units)
		return ash_error_ok();
	return ash_error_for(CODE_FIELDS, ASH_E_STATE,
			     "storage pool \"%s\" survives the loss of %s; its sealed data would "
			     "only survive %s. Use --force to accept that",
			     pool->name, mdm_survival_text(before, was),
			     mdm_survival_text(after, will));
}

struct ash_error mdm_check_pool_sealing(const struct mdm_state *st, const Pb__CmdPoolSet *c)
{
	const Pb__Pool *pool = mdm_pool(st, c->pool);
	struct ash_error err = ash_error_ok();
	struct mdm_pool_preview then;

	if (c->sealing || c->force)
		err = mdm_gate_require(st, ASH_GATE_SEALING, "sealing");
	if (!ash_failed(&err) && c->sealing)
		err = mdm_check_compression_level(st, c->sealing->compression_level);
	if (ash_failed(&err))
		return err;
	if (c->sealing && pool->table)
		return mdm_no_such(PB__KIND__KIND_POOL, c->pool);
	mdm_pool_preview(pool, c, &then);
	if (then.pool.sealing)
		err = mdm_check_code(&then.pool);
	if (!ash_failed(&err))
		err = check_tiers(st, &then.pool);
	if (!ash_failed(&err))
		err = check_places(st, pool, &then.pool);
	return ash_failed(&err) || c->force ? err : check_survival(pool, &then.pool);
}

/* ---------------------------------------------------------------- pools: changes */

static Pb__Sealing *sealing_of(Pb__Pool *pool)
{
	if (!pool->sealing)
		pool->sealing = ash_pb_clone(&(Pb__Sealing)PB__SEALING__INIT);
	return pool->sealing;
}

void mdm_pool_add_holder(Pb__Pool *pool, uint64_t holder)
{
	Pb__Sealing *s = sealing_of(pool);
	size_t at = s->n_holders;

	if (mdm_pool_has_holder(pool, holder))
		return;
	s->holders = ash_xrealloc(s->holders, ++s->n_holders * sizeof(*s->holders));
	for (; at && s->holders[at - 1] > holder; at--)
		s->holders[at] = s->holders[at - 1];
	s->holders[at] = holder;
}

void mdm_pool_inherit_holders(Pb__Pool *pool, const Pb__Pool *from)
{
	for (size_t i = 0; from->sealing && i < from->sealing->n_holders; i++)
		mdm_pool_add_holder(pool, from->sealing->holders[i]);
}

static void announce(struct mdm_state *st, const Pb__Pool *pool)
{
	struct ash_sealing s = ash_pool_sealing(pool);
	char survives[MDM_SEAL_TEXT_BYTES], level[24] = "";

	if (!s.data_shards) {
		mdm_event(st, PB__SEVERITY__SEV_INFO, "POOL_SEALING_SET", PB__KIND__KIND_POOL,
			  pool->name, "storage pool \"%s\" does not seal", pool->name);
		return;
	}
	if (s.compression && pool->sealing->compression_level)
		snprintf(level, sizeof(level), " at level %u", s.compression_level);
	mdm_event(
		st, PB__SEVERITY__SEV_INFO, "POOL_SEALING_SET", PB__KIND__KIND_POOL, pool->name,
		"storage pool \"%s\" seals cold chunks as %s %u+%u shards%s in \"%s\", and survives "
		"the loss of %s",
		pool->name, s.compression ? "compressed" : "uncompressed", s.data_shards,
		s.parity_shards, level, mdm_name(st, PB__KIND__KIND_POOL, s.shard_pool),
		mdm_survival_text(mdm_pool_survival(pool), survives));
}

void mdm_apply_pool_sealing(struct mdm_state *st, Pb__Pool *pool, const Pb__CmdPoolSet *c)
{
	struct mdm_pool_preview then;

	if (!c->sealing)
		return;
	mdm_pool_preview(pool, c, &then);
	sealing_of(pool)->shards_per_fault_set = then.sealing.shards_per_fault_set;
	if (c->sealing->has_erasure_code)
		mdm_set_string(&pool->sealing->erasure_code, then.sealing.erasure_code);
	if (mdm_pool_seals(pool))
		mdm_pool_add_holder(pool, ash_pool_sealing(pool).shard_pool);
	announce(st, pool);
}

void mdm_table_follow_sealing(const struct mdm_state *st, Pb__Pool *table, const Pb__Pool *goal)
{
	const Pb__Pool *source = mdm_pool(st, table->table->source);
	const Pb__Pool *target = mdm_pool(st, table->table->target);
	struct ash_sealing s = ash_pool_sealing(goal);
	char code[8];

	if (!source->sealing && !target->sealing)
		return;
	ash_pb_free(table->sealing);
	table->sealing = goal->sealing ? ash_pb_clone(goal->sealing) : NULL;
	sealing_of(table)->own_pool = goal->id;
	/* The table may have more replicas than its goal, and would derive another code. */
	if (s.data_shards) {
		snprintf(code, sizeof(code), "%u+%u", s.data_shards, s.parity_shards);
		mdm_set_string(&table->sealing->erasure_code, code);
	}
	mdm_pool_inherit_holders(table, source);
	mdm_pool_inherit_holders(table, target);
}

struct ash_error mdm_check_not_cold_pool(const struct mdm_state *st, uint64_t id)
{
	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (!pool->table && pool->sealing && pool->sealing->cold_pool == id)
			return ash_error_make(
				ASH_E_IN_USE,
				"storage pool \"%s\" is the cold pool of \"%s\"; first run `ashlar pool "
				"set %s --cold-pool none --protection-domain %s`",
				mdm_name(st, PB__KIND__KIND_POOL, id), pool->name, pool->name,
				mdm_name(st, PB__KIND__KIND_DOMAIN, pool->domain));
	return ash_error_ok();
}

/* ---------------------------------------------------------------- topology */

struct ash_error mdm_check_seal_change(const struct mdm_state *st, struct mdm_seal_change change)
{
	char missing[MDM_SEAL_TEXT_BYTES];

	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (!pool->table && pool->had_volume &&
		    mdm_seal_shortfall(st, pool, &change, missing) &&
		    mdm_seal_places(st, pool, &change).shards <
			    mdm_seal_places(st, pool, NULL).shards)
			return ash_error_make(
				ASH_E_CAPACITY,
				"%s %s \"%s\", storage pool \"%s\" could not place its shards: %s; add "
				"devices first, or see `ashlar pool set --erasure-code`",
				change.unit ? "after moving" : "without",
				mdm_kind_info(change.kind)->noun,
				mdm_name(st, change.kind, change.id), pool->name, missing);
	return ash_error_ok();
}

/* ---------------------------------------------------------------- volumes */

bool mdm_vtree_is_thick(const struct mdm_state *st, const Pb__Volume *vol)
{
	return vol->layer ? mdm_layer(st, vol->layer)->thick : !vol->thin;
}

struct ash_error mdm_check_volume_sealing(const struct mdm_state *st, const Pb__CmdVolumeSet *c)
{
	const Pb__Volume *vol = mdm_volume(st, c->volume);
	const Pb__Pool *pool = mdm_pool(st, MDM_PLACED_BY(vol));
	struct ash_error err;

	if (!c->seal && !c->seal_now)
		return ash_error_ok();
	err = mdm_gate_require(st, ASH_GATE_SEALING, "sealing");
	if (ash_failed(&err) || !c->seal_now)
		return err;
	if (pool->table)
		pool = mdm_table_goal(st, pool);
	if (mdm_vtree_is_thick(st, vol))
		return ash_error_make(
			ASH_E_STATE,
			"volume \"%s\" cannot be sealed: it is thick, or was made from "
			"a thick volume; `ashlar volume copy` makes a thin copy",
			vol->name);
	if (c->seal ? c->seal != PB__TOGGLE__TOGGLE_ON : vol->no_seal)
		return ash_error_make(ASH_E_STATE,
				      "sealing is off for volume \"%s\"; first run `ashlar volume "
				      "set %s --seal on`",
				      vol->name, vol->name);
	if (!mdm_pool_seals(pool))
		return ash_error_make(ASH_E_STATE,
				      "storage pool \"%s\" does not seal; see --compression, "
				      "--erasure-code and --cold-pool in `ashlar pool set --help`",
				      pool->name);
	return err;
}

void mdm_apply_volume_sealing(struct mdm_state *st, Pb__Volume *vol, const Pb__CmdVolumeSet *c)
{
	if (c->seal)
		vol->no_seal = c->seal != PB__TOGGLE__TOGGLE_ON;
	if (c->seal_now || vol->no_seal)
		vol->seal_request = vol->no_seal ? 0 : st->making;
}
