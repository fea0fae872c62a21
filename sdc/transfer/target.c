// SPDX-License-Identifier: MIT
#include "sdc/transfer/target.h"

#include <sys/param.h>

#include "sdc/transfer/compare.h"
#include "sdc/transfer/volumes.h"

#define DEPTH_MAX 256	/* the MDM's limit, from which it exempts transfers */
#define SPARE_LAYERS 16 /* for manual snapshots of a base */

static uint64_t only_pool(struct ash_session *s)
{
	if (ash_session_ok(s) && s->map->n_pools != 1)
		s->err = ash_error_make(ASH_E_USAGE,
					"there are %zu storage pools; name one with --pool",
					s->map->n_pools);
	return ash_session_ok(s) ? s->map->pools[0]->id : 0;
}

/* Reverts, increments, replication, migration and thick reservations work within one vtree. */
static bool needs_its_vtree(const Pb__Map *map, const Pb__Volume *v)
{
	for (size_t i = 0; i < map->n_volumes; i++)
		if (ash_volume_is_relative(map->volumes[i], v))
			return true;
	return v->source_policy || ash_volume_tie(map, v);
}

/* A clone of a base that may have changed keeps one more layer in the base's chain. */
static bool would_starve_snapshots(const Pb__Map *map, const Pb__Volume *base)
{
	size_t depth = 0, scheduled = ash_volume_policy_peak(map, base);
	uint64_t next = base->layer;

	for (size_t i = map->n_layers; next && i-- > 0;) { /* a parent precedes its children */
		const Pb__Layer *layer = map->layers[i];

		if (layer->id != next)
			continue;
		if (layer->id == base->layer && layer->frozen)
			return false;
		depth += !layer->merge_into;
		next = layer->parent;
	}
	for (size_t i = 0; scheduled && i < map->n_volumes; i++) {
		const Pb__Volume *v = map->volumes[i];

		scheduled -= v->parent == base->id && v->policy && !v->locked;
	}
	return depth + 1 + scheduled + SPARE_LAYERS > DEPTH_MAX;
}

struct ash_error ash_target_check_base(const Pb__Map *map, const Pb__Volume *base, uint64_t pool,
				       uint64_t size_bytes)
{
	const char *flaw = NULL;

	if (base->pool != pool)
		flaw = "in another pool";
	else if (base->size > size_bytes)
		flaw = "larger than the volume";
	else if (base->damaged_version)
		flaw = "damaged";
	else if (ash_vtree_is_thick(map, base))
		flaw = "thick, or derived from a thick volume; make a thin one with `ashlar volume copy`";
	else if (ash_volume_is_migrating(map, base))
		flaw = "migrating";
	else if (would_starve_snapshots(map, base))
		flaw = "short of layers for its own snapshots; use a snapshot or a copy of it instead";
	return flaw ? ash_error_make(ASH_E_STATE, "the base \"%s\" is %s", base->name, flaw)
		    : ash_error_ok();
}

/* Returns the id of the base, or 0. @pool: 0 for any. */
static uint64_t find_base(struct ash_session *s, const char *name, uint64_t pool,
			  uint64_t size_bytes, uint64_t tenant)
{
	const Pb__Volume *base = ash_session_find(s, name);

	if (!base)
		return 0;
	s->err = ash_target_check_base(s->map, base, pool ?: base->pool, size_bytes);
	if (base->tenant_id != tenant)
		s->err = ash_error_make(
			ASH_E_STATE,
			"the base \"%s\" has another tenant than the volume; omit --like",
			base->name);
	ash_session_require_imports(s, "--like");
	s->target_is_like = true;
	return base->id;
}

static struct ash_error discard_data(void *pump, uint64_t offset, const struct ash_change *change)
{
	if (change->kind != ASH_CHANGED_DATA)
		return ash_error_ok();
	return ash_pump_write(pump, &(struct ash_stream_extent){offset, change->bytes, NULL});
}

static void empty_clone(struct ash_session *s)
{
	const struct ash_session_volume *clone = &s->side[ASH_SIDE_TARGET];
	const struct ash_delta all = {.volume = clone->open, .size_bytes = clone->size_bytes};
	struct ash_pump *pump;

	if (!ash_session_ok(s))
		return;
	pump = ash_pump_new(clone->open, s->env);
	s->err = ash_delta_walk(&all, s->env, discard_data, pump);
	s->err = ash_pump_finish(pump, &s->err);
}

/* A new vtree is cheaper: the old one is freed as a whole, without discards or a merge. */
static void open_replacement(struct ash_session *s, const struct ash_transfer_target *target,
			     uint64_t size_bytes)
{
	const struct ash_session_volume *old = &s->side[ASH_SIDE_REPLACED];
	const Pb__Volume *v = ash_session_find(s, target->volume);
	uint64_t pool, base = 0;
	bool stays;

	if (!v)
		return;
	pool = v->pool;
	stays = needs_its_vtree(s->map, v);
	if (target->pool && target->pool != pool)
		s->err = ash_error_make(
			ASH_E_USAGE,
			"--replace keeps volume \"%s\" in its pool; omit --pool, and "
			"move it with `ashlar volume migrate`",
			v->name);
	if (target->like)
		base = find_base(s, target->like, pool, MAX(size_bytes, v->size), v->tenant_id);
	if (base && stays && ash_session_ok(s) &&
	    ash_volume_with_id(s->map, base)->vtree != v->vtree)
		s->err = ash_error_make(
			ASH_E_STATE, "--like: volume \"%s\" %s, so the base must be in its vtree",
			v->name, ash_volume_tie(s->map, v) ?: "has snapshots, clones or a policy");
	ash_session_hold_replaced(s, v);
	if (stays && !target->like)
		base = old->id;
	ash_session_open_target(s, pool, base, MAX(size_bytes, old->size_bytes));
	if (stays && !target->like)
		empty_clone(s);
}

static void check_complete(struct ash_session *s, const struct ash_transfer_target *target)
{
	if (ash_session_ok(s) && s->incomplete && target->replace && !target->allow_incomplete)
		s->err = ash_error_make(ASH_E_STATE,
					"the source is incomplete, so volume \"%s\" keeps its "
					"contents; use a new volume, or add --skip-unreadable",
					target->volume);
}

void ash_target_check_name(struct ash_session *s, const struct ash_transfer_target *target)
{
	if (target->replace)
		ash_session_find(s, target->volume);
	else
		ash_session_require_free(
			s, target->volume,
			"choose another name, or overwrite its contents with --replace");
}

void ash_target_open(struct ash_session *s, const struct ash_transfer_target *target,
		     uint64_t size_bytes)
{
	check_complete(s, target);
	ash_target_check_name(s, target);
	if (target->replace)
		open_replacement(s, target, size_bytes);
	else if (target->like)
		ash_session_open_target(
			s, 0, find_base(s, target->like, target->pool, size_bytes, 0), size_bytes);
	else
		ash_session_open_target(s, target->pool ?: only_pool(s), 0, size_bytes);
}

void ash_target_write(struct ash_session *s, ash_source_fn *read, void *source)
{
	struct ash_pump *pump;

	if (!ash_session_ok(s))
		return;
	pump = ash_pump_new(s->side[ASH_SIDE_TARGET].open, s->env);
	s->err = read(source, &s->meter, ash_pump_write, pump);
	s->err = ash_pump_finish(pump, &s->err);
}

void ash_target_fill(struct ash_session *s, ash_source_fn *read, void *source)
{
	const struct ash_session_volume *target = &s->side[ASH_SIDE_TARGET];
	struct ash_comparison comparison = {read, source, target->open, target->size_bytes};

	if (s->target_is_like)
		ash_target_write(s, ash_compare_read, &comparison);
	else
		ash_target_write(s, read, source);
	ash_session_check_intact(s);
	s->incomplete |= s->meter.progress.unreadable_bytes != 0;
	ash_session_close_target(s);
}

void ash_target_publish(struct ash_session *s, const struct ash_transfer_target *target,
			const struct ash_stream *snapshot)
{
	check_complete(s, target);
	if (target->replace)
		ash_session_publish_onto(s, s->replaced.id, s->side[ASH_SIDE_REPLACED].id,
					 snapshot);
	else
		ash_session_publish(s, target->volume, snapshot ? &snapshot->names : NULL);
}
