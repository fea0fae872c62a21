// SPDX-License-Identifier: MIT
/*
 * Rebuilds each planned volume as a clone of its base. The clone always ends equal to the snapshot
 * on ASH_SIDE_REPLACED, and the MDM replaces the contents only if the volume still equals that too.
 */
#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "common/base/clock.h"
#include "sdc/transfer/compare.h"
#include "sdc/transfer/dedup_int.h"
#include "sdc/transfer/target.h"
#include "sdc/transfer/volumes.h"

#define POLL_NS 250000000L
#define CATCH_UP_NS 30000000000ULL /* each round takes a snapshot */

struct job {
	struct ash_session *s;
	const struct ash_dedup_request *request;
	struct ash_dedup_volume *volume;
};

static void announce(const struct job *j, const char *step)
{
	ash_dedup_announce(j->s, j->request, j->volume, step);
}

/* The volume in the current map; NULL, and an error, if it no longer qualifies. */
static const Pb__Volume *look_again(const struct job *j)
{
	struct ash_session *s = j->s;
	const Pb__Volume *v;
	const char *obstacle;

	ash_session_refresh(s);
	if (!ash_session_ok(s))
		return NULL;
	v = ash_volume_with_id(s->map, j->volume->id);
	obstacle = v ? ash_dedup_obstacle(s->map, j->request, v) : "was deleted";
	if (obstacle)
		s->err = ash_error_make(ASH_E_STATE, "%s", obstacle);
	return obstacle ? NULL : v;
}

static struct ash_error refuse_difference(void *arg, const struct ash_stream_extent *extent)
{
	return ash_error_make(ASH_E_STATE,
			      "the clone differs at offset %" PRIu64
			      ", so the volume keeps its contents; see `ashlar status`",
			      extent->offset);
}

/* Makes the target equal to a new snapshot of the volume or snapshot @source. */
static void build_clone(const struct job *j, uint64_t source)
{
	struct ash_session *s = j->s;
	struct ash_comparison comparison;
	struct ash_delta whole;

	ash_session_open_snapshot(s, ASH_SIDE_SOURCE, source);
	whole = ash_session_delta(s);
	ash_session_open_target(s, 0, s->side[ASH_SIDE_LIKE].id, whole.size_bytes);
	comparison = (struct ash_comparison){ash_delta_source, &whole,
					     s->side[ASH_SIDE_TARGET].open, whole.size_bytes};
	announce(j, "comparing");
	ash_target_write(s, ash_compare_read, &comparison);
	announce(j, "verifying");
	if (ash_session_ok(s))
		s->err = ash_compare_read(&comparison, &s->meter, refuse_difference, NULL);
}

/* The same for a target that equals the previous snapshot. */
static void catch_up(struct ash_session *s, uint64_t source)
{
	struct ash_delta changes;

	ash_session_source_to_base(s);
	ash_session_open_snapshot(s, ASH_SIDE_SOURCE, source);
	changes = ash_session_delta(s);
	if (ash_session_ok(s) && changes.size_bytes != s->side[ASH_SIDE_TARGET].size_bytes)
		s->err = ash_error_make(ASH_E_STATE, "was resized meanwhile; start again");
	ash_target_write(s, ash_delta_source, &changes);
	ash_session_drop(s, ASH_SIDE_BASE);
}

static const char *awaited(const Pb__Map *map, const Pb__Volume *v)
{
	if (ash_volume_is_mapped(map, v->id))
		return "ready; unmap it, or suspend its publication";
	for (size_t i = 0; i < map->n_fences; i++)
		if (map->fences[i]->node == v->node)
			return "waiting for all SDSs to confirm the unmap; if one is known to be "
			       "dead, repeat the unmap with --force";
	return NULL;
}

static const Pb__Volume *follow_until_unmapped(const struct job *j)
{
	struct ash_session *s = j->s;
	const char *said = NULL, *step;
	const Pb__Volume *v;
	uint64_t due_ns = 0;

	while ((v = look_again(j)) && (step = awaited(s->map, v))) {
		if (ash_clock_ns() >= due_ns) {
			catch_up(s, v->id);
			due_ns = ash_clock_ns() + CATCH_UP_NS;
			continue;
		}
		if (step != said)
			announce(j, step);
		said = step;
		nanosleep(&(struct timespec){.tv_nsec = POLL_NS}, NULL);
		s->err = ash_io_status(s->env, "", 0);
	}
	return v;
}

/* A snapshot or clone may have been made since the plan, or even during the final cut. */
static void note_left_behind(const struct job *j)
{
	struct ash_session *s = j->s;
	const Pb__Volume *held;

	ash_session_refresh(s);
	held = ash_volume_with_id(s->map, s->side[ASH_SIDE_REPLACED].id);
	for (size_t i = 0; held && i < s->map->n_volumes; i++) {
		const Pb__Volume *v = s->map->volumes[i];

		if (v->vtree == held->vtree && !v->owner && v->id != j->volume->id)
			snprintf(j->volume->note, sizeof(j->volume->note),
				 "snapshots or clones stay in its old vtree and hold the space "
				 "until they are deleted; the newest is \"%s\"",
				 v->name);
	}
}

static void rebuild(const struct job *j)
{
	struct ash_session *s = j->s;
	const struct ash_session_volume *held = &s->side[ASH_SIDE_REPLACED];
	const Pb__Volume *v = look_again(j);
	bool in_use = v && ash_volume_is_mapped(s->map, v->id);

	if (in_use) {
		s->replaced.no_seal = v->no_seal;
		build_clone(j, v->id);
		v = follow_until_unmapped(j);
	}
	if (!v)
		return;
	ash_session_hold_replaced(s, v);
	if (in_use)
		catch_up(s, held->id);
	else
		build_clone(j, held->id);
	ash_session_close_target(s);
	look_again(j);
	ash_session_publish_onto(s, j->volume->id, held->id, NULL);
	announce(j, "deduplicated");
	if (!ash_session_ok(s))
		return;
	j->volume->state = ASH_DEDUP_DONE;
	note_left_behind(j);
}

/* All members clone one snapshot, so that a base in use keeps only one old version for them. */
static void rebuild_group(struct ash_session *s, const struct ash_dedup_request *request,
			  const struct ash_dedup_plan *plan, const struct ash_dedup_volume *base)
{
	for (size_t i = 0; i < plan->count && ash_session_ok(s); i++) {
		const struct job j = {s, request, &plan->volumes[i]};

		if (j.volume->base != base)
			continue;
		if (!s->side[ASH_SIDE_LIKE].open) {
			s->focus = base->id;
			ash_session_drop(s, ASH_SIDE_LIKE);
			ash_session_open_snapshot(s, ASH_SIDE_LIKE, base->id);
			ash_dedup_recover_template(s, request, base);
		}
		s->focus = j.volume->id;
		rebuild(&j);
		ash_dedup_end_volume(s, j.volume);
	}
	ash_session_drop(s, ASH_SIDE_LIKE);
}

struct ash_error ash_transfer_deduplicate(const struct ash_transfer_env *env,
					  const struct ash_dedup_request *request,
					  struct ash_dedup_plan *plan)
{
	struct ash_session s;

	ash_session_begin(&s, env, "deduplicate");
	s.deduplicates = s.meter.lossless = true;
	ash_session_require_imports(&s, "deduplication");
	ash_dedup_make_plan(&s, request, plan);
	for (size_t i = 0; i < plan->count && !request->dry_run; i++)
		if (plan->volumes[i].state == ASH_DEDUP_BASE)
			rebuild_group(&s, request, plan, &plan->volumes[i]);
	return ash_session_end(&s);
}
