// SPDX-License-Identifier: MIT
/* Which volumes to deduplicate, and against which bases. */
#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/map/sealing/sealing.h"
#include "sdc/transfer/dedup_int.h"
#include "sdc/transfer/sample.h"
#include "sdc/transfer/target.h"
#include "sdc/transfer/volumes.h"

#define VTREE_VOLUMES_MAX 4096 /* the MDM's limit, which counts snapshots */
#define VOTER_PAIRS_MAX 8
#define VOTE_GAIN_PART 100 /* of the base's space, to be worth another pass */

struct candidate {
	struct ash_dedup_volume *out;
	uint64_t pool, vtree, tenant, size_bytes;
	size_t group_size; /* volumes in its vtree, including the planned ones */
	size_t group_peak; /* the same with their present and scheduled snapshots */
	size_t own_peak;   /* what it adds to that of its base */
	bool may_move, may_be_base, sealed;
	bool refused;	   /* it was named, but may not move */
	const char *delay; /* of its saving; or NULL */
	struct ash_sample *sample;
	uint16_t *saves; /* by candidate: ash_sample_saving() with this one as the base */
};

struct planner {
	struct ash_session *s;
	const struct ash_dedup_request *request;
	struct ash_dedup_plan *plan;
	struct candidate *all, *end;
};

static void set_note(struct ash_dedup_volume *volume, const char *note)
{
	snprintf(volume->note, sizeof(volume->note), "%s", note);
}

void ash_dedup_announce(struct ash_session *s, const struct ash_dedup_request *request,
			const struct ash_dedup_volume *volume, const char *step)
{
	s->meter.progress.data_bytes = 0;
	if (ash_session_ok(s))
		request->announce(s->env->arg, volume->name, step);
}

void ash_dedup_end_volume(struct ash_session *s, struct ash_dedup_volume *volume)
{
	if (!ash_session_ok(s) && volume->state != ASH_DEDUP_DONE) {
		volume->state = ASH_DEDUP_FAILED;
		set_note(volume, s->err.message);
	}
	ash_dedup_end_step(s);
}

void ash_dedup_end_step(struct ash_session *s)
{
	if (s->err.code != ASH_E_UNREACHABLE)
		s->err = ash_io_status(s->env, "", 0);
	for (enum ash_side side = 0; side < ASH_SIDES; side++)
		if (side != ASH_SIDE_LIKE)
			ash_session_drop(s, side);
}

/* ---------------------------------------------------------------- candidates */

const char *ash_dedup_obstacle(const Pb__Map *map, const struct ash_dedup_request *request,
			       const Pb__Volume *v)
{
	struct ash_vtree_members members = ash_vtree_members(map, v->vtree);

	if (v->type == PB__VOLUME_TYPE__VOLUME_SNAPSHOT)
		return "is a snapshot";
	if (v->read_only || v->secure_until_unix_s)
		return "is read-only";
	if (ash_volume_tie(map, v))
		return ash_volume_tie(map, v);
	if (members.shared)
		return "already shares its vtree with other volumes";
	if (members.snapshots && !request->keep_snapshots)
		return "has snapshots; delete them, or add --keep-snapshots";
	if (ash_volume_is_mapped(map, v->id) && !request->wait_for_unmap)
		return "is mapped or published; unmap or suspend it, or add --wait-for-unmap";
	return NULL;
}

static void add_candidate(struct planner *p, const Pb__Volume *v, const Pb__Volume *like)
{
	const Pb__Map *map = p->s->map;
	const Pb__Pool *pool = ash_volume_pool(map, v);
	struct ash_vtree_members members = ash_vtree_members(map, v->vtree);
	const char *obstacle = ash_dedup_obstacle(map, p->request, v);
	struct ash_error misfit = ash_target_check_base(map, like ?: v, v->pool, v->size);
	bool is_done = like ? v->vtree == like->vtree : members.shared;
	struct candidate *c = p->end++;

	*c = (struct candidate){.out = &p->plan->volumes[p->plan->count++],
				.pool = v->pool,
				.vtree = v->vtree,
				.tenant = v->tenant_id,
				.size_bytes = v->size,
				.group_size = members.volumes,
				.group_peak = members.peak,
				.own_peak = 1 + ash_volume_policy_peak(map, v)};
	c->out->id = v->id;
	snprintf(c->out->name, sizeof(c->out->name), "%s", v->name);
	c->may_be_base = !ash_failed(&misfit) && (!like || v == like);
	if (v == like) {
		c->out->state = ASH_DEDUP_BASE;
		p->s->err = misfit;
		return;
	}
	if (like && is_done)
		obstacle = "is already in the base's vtree";
	else if (like && like->tenant_id != v->tenant_id)
		obstacle = "has another tenant than the base";
	else if (like && !obstacle && ash_failed(&misfit))
		obstacle = misfit.message;
	c->may_move = !obstacle;
	c->refused = obstacle && p->request->count && !is_done;
	c->sealed = pool && ash_pool_sealing(pool).data_shards && !v->no_seal;
	if (members.snapshots)
		c->delay = "its old snapshots hold the space until they are deleted";
	else if (pool && pool->undelete_s && !pool->undelete_purgeable)
		c->delay =
			"the undelete retention holds the space; see `ashlar volume list-deleted`";
	set_note(c->out, obstacle ?: "has no possible base among the selected volumes");
}

static bool is_selected(const struct ash_dedup_request *r, const Pb__Volume *v)
{
	for (size_t i = 0; i < r->count; i++)
		if (!strcmp(r->volumes[i], v->name))
			return true;
	return !r->count && v->pool == r->pool && v->type != PB__VOLUME_TYPE__VOLUME_SNAPSHOT;
}

static void select_candidates(struct planner *p)
{
	const struct ash_dedup_request *r = p->request;
	const Pb__Volume *like = r->like ? ash_session_find(p->s, r->like) : NULL;

	for (size_t i = 0; i < r->count; i++)
		ash_session_find(p->s, r->volumes[i]);
	if (like && ash_session_ok(p->s))
		add_candidate(p, like, like);
	for (size_t i = 0; ash_session_ok(p->s) && i < p->s->map->n_volumes; i++) {
		const Pb__Volume *v = p->s->map->volumes[i];

		if (v != like && !v->owner && is_selected(r, v))
			add_candidate(p, v, like);
	}
}

/* ---------------------------------------------------------------- samples */

static bool fits(const struct candidate *c, const struct candidate *base)
{
	return c->may_move && base->may_be_base && c->pool == base->pool &&
	       c->tenant == base->tenant && c->vtree != base->vtree &&
	       c->size_bytes >= base->size_bytes;
}

static bool has_partner(const struct planner *p, const struct candidate *c)
{
	for (const struct candidate *other = p->all; other < p->end; other++)
		if (fits(c, other) || fits(other, c))
			return true;
	return false;
}

static void take_sample(struct planner *p, struct candidate *c)
{
	struct ash_session *s = p->s;
	struct ash_delta whole;

	s->focus = c->out->id;
	ash_session_connect(s);
	if (!ash_session_ok(s))
		return;
	ash_dedup_announce(s, p->request, c->out, "sampling");
	ash_session_open_snapshot(s, ASH_SIDE_SOURCE, c->out->id);
	whole = ash_session_delta(s);
	c->sample = ash_xcalloc(1, sizeof(*c->sample));
	if (ash_session_ok(s))
		s->err = ash_sample_take(c->sample, &whole, &s->meter);
	if (!ash_session_ok(s) && c->out->state == ASH_DEDUP_BASE) {
		ash_error_wrap(&s->err, "--like %s: ", c->out->name);
		return;
	}
	if (!ash_session_ok(s))
		c->may_move = c->may_be_base = false;
	ash_dedup_end_volume(s, c->out);
}

static void estimate_savings(struct planner *p, struct candidate *base)
{
	base->saves = ash_xcalloc(p->plan->count, sizeof(*base->saves));
	for (const struct candidate *c = p->all; c < p->end; c++) {
		if (!fits(c, base))
			continue;
		base->saves[c - p->all] = ash_sample_saving(c->sample, base->sample, c->sealed);
		set_note(c->out, "would save less than 10%");
	}
	p->s->err = ash_io_status(p->s->env, "", 0);
}

/* ---------------------------------------------------------------- groups */

static uint64_t saving_bytes(const struct planner *p, const struct candidate *c,
			     const struct candidate *base)
{
	return fits(c, base) ? c->sample->allocated_bytes * base->saves[c - p->all] / 1000 : 0;
}

static bool has_room(const struct planner *p, const struct candidate *base)
{
	return base->group_size < p->request->group_max;
}

static struct candidate *best_base(const struct planner *p)
{
	struct candidate *best = NULL;
	uint64_t most = 0;

	for (struct candidate *base = p->all; base < p->end; base++) {
		uint64_t sum = 0;

		for (const struct candidate *c = p->all; c < p->end; c++)
			sum += saving_bytes(p, c, base);
		if (sum > most) {
			most = sum;
			best = base;
		}
	}
	return best;
}

/*
 * Two families may have a part in common. A volume whose own data another base would more than
 * halve is left for that one, if the gain is a tenth of its space.
 */
static bool has_closer_base(const struct planner *p, const struct candidate *c,
			    const struct candidate *base)
{
	int own = 1000 - base->saves[c - p->all];

	for (const struct candidate *other = p->all; other < p->end; other++) {
		int then = fits(c, other) ? 1000 - other->saves[c - p->all] : own;

		if (2 * then < own && then + 100 <= own && has_room(p, other))
			return true;
	}
	return false;
}

static void join(struct planner *p, struct candidate *c, struct candidate *base)
{
	c->out->state = ASH_DEDUP_PLANNED;
	c->out->base = base->out;
	c->out->saving_bytes = saving_bytes(p, c, base);
	set_note(c->out, c->delay ?: "");
	c->may_move = c->may_be_base = false;
	base->out->state = ASH_DEDUP_BASE;
	set_note(base->out, "");
	base->may_move = base->refused = false;
	for (struct candidate *other = p->all; other < p->end; other++) {
		if (other->vtree != base->vtree)
			continue;
		other->group_size++;
		other->group_peak += c->own_peak;
	}
}

static uint64_t saving_against(const struct candidate *c, const struct ash_sample *base)
{
	return c->sample->allocated_bytes * ash_sample_saving(c->sample, base, c->sealed) / 1000;
}

/* Makes @a and @b the voters if the group then saves more. Its members share the cost. */
static void try_voters(struct planner *p, struct candidate *base, const struct candidate *a,
		       const struct candidate *b)
{
	ash_auto_free struct ash_sample *common = ash_xcalloc(1, sizeof(*common));
	uint64_t before = 0, after = 0, cost;

	*common = *base->sample;
	cost = ash_sample_outvote(common, a->sample, b->sample, a->sealed && b->sealed);
	for (const struct candidate *c = p->all; c < p->end; c++) {
		if (c->out->base != base->out)
			continue;
		before += c->out->saving_bytes;
		after += saving_against(c, common);
	}
	if (after <= before + cost + common->allocated_bytes / VOTE_GAIN_PART)
		return;
	base->out->voters[0] = a->out->id;
	base->out->voters[1] = b->out->id;
	for (const struct candidate *c = p->all; c < p->end; c++)
		if (c->out->base == base->out)
			c->out->saving_bytes = (uint64_t)((double)saving_against(c, common) *
							  (1 - (double)cost / (double)after));
}

static void choose_voters(struct planner *p, struct candidate *base)
{
	const struct candidate *previous = NULL;
	unsigned pairs = 0;

	for (const struct candidate *c = p->all; c < p->end && pairs < VOTER_PAIRS_MAX; c++) {
		if (c->out->base != base->out)
			continue;
		if (previous) {
			try_voters(p, base, previous, c);
			pairs++;
		}
		previous = c;
	}
}

static void form_group(struct planner *p, struct candidate *base)
{
	for (struct candidate *c = p->all; c < p->end; c++) {
		if (!saving_bytes(p, c, base))
			continue;
		if (!has_room(p, base))
			set_note(c->out, "the group of its base is full; raise --max-group");
		else if (base->group_peak + c->own_peak > VTREE_VOLUMES_MAX)
			set_note(
				c->out,
				"the vtree of its base would have too many snapshots; use another base");
		else if (has_closer_base(p, c, base))
			set_note(c->out, "its closest base was not available; repeat the command");
		else
			join(p, c, base);
	}
	base->may_be_base = false;
	if (!p->request->like)
		choose_voters(p, base);
}

void ash_dedup_make_plan(struct ash_session *s, const struct ash_dedup_request *request,
			 struct ash_dedup_plan *plan)
{
	struct planner p = {.s = s, .request = request, .plan = plan};
	struct candidate *c;

	if (!ash_session_ok(s))
		return;
	plan->volumes = ash_xcalloc(s->map->n_volumes + 1, sizeof(*plan->volumes));
	p.all = p.end = ash_xcalloc(s->map->n_volumes + 1, sizeof(*p.all));
	select_candidates(&p);
	for (c = p.all; c < p.end && ash_session_ok(s); c++)
		if (has_partner(&p, c))
			take_sample(&p, c);
	for (c = p.all; c < p.end && ash_session_ok(s); c++)
		if (c->may_be_base)
			estimate_savings(&p, c);
	while (ash_session_ok(s) && (c = best_base(&p)))
		form_group(&p, c);
	for (c = p.all; c < p.end; c++) {
		if (c->refused)
			c->out->state = ASH_DEDUP_FAILED;
		free(c->sample);
		free(c->saves);
	}
	free(p.all);
}
