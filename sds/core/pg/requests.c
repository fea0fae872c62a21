// SPDX-License-Identifier: MIT
/*
 * Queues PG changes for the MDM and adopts the rows that come back. The control layer sends the
 * queue.
 */
#include <assert.h>

#include "common/base/check.h"
#include "sds/core/pg/pg.h"

/* It was made while the MDM could not be reached, and the copy has answered since. */
bool mdm_want_is_past(const struct sds_pg *pg)
{
	const struct sds_want *w = &pg->want;

	return w->passing && !w->in_flight && pg->s->port->turn_ns > w->renewed_ns + ACCUSE_MS * MS;
}

/* Removing a copy goes before everything else, above all for good; a bump before a join. */
static bool goes_before(const struct sds_want *w, Pb__PgAction action, bool passing)
{
	if (w->action == PB__PG_ACTION__PG_DROP)
		return !w->passing || passing || action != PB__PG_ACTION__PG_DROP;
	return w->action == PB__PG_ACTION__PG_BUMP && action != PB__PG_ACTION__PG_DROP;
}

static void want(struct sds_pg *pg, Pb__PgAction action, uint64_t device, uint64_t incarnation,
		 const char *reason, bool passing)
{
	struct sds *s = pg->s;
	struct sds_want *w = &pg->want;

	if (w->action && w->gen == pg->row.gen && !mdm_want_is_past(pg)) {
		if (w->action == action && w->device == device) {
			w->passing &= passing;
			w->renewed_ns = s->port->turn_ns;
			return;
		}
		if (goes_before(w, action, passing))
			return;
	}
	sds_trace(s, ASH_LOG_NOTICE,
		  "event=pg_want pool=%llu pg=%u gen=%llu action=%d device=%llu why=\"%s\"",
		  (unsigned long long)pg->pool->id, pg->pg, (unsigned long long)pg->row.gen, action,
		  (unsigned long long)device, reason);
	*w = (struct sds_want){.action = (uint8_t)action,
			       .device = device,
			       .incarnation = incarnation,
			       .gen = pg->row.gen,
			       .passing = passing,
			       .renewed_ns = s->port->turn_ns,
			       .reason = reason};
	if (ash_list_empty(&pg->want_link))
		ash_list_push_back(&s->wants, &pg->want_link);
}

void mdm_want(struct sds_pg *pg, Pb__PgAction action, uint64_t device, uint64_t incarnation,
	      const char *reason)
{
	assert(action != PB__PG_ACTION__PG_JOIN || (pg->proposed && pg->promised == device));
	ASH_ASSERT_RULE(HAND_DRAIN,
			action != PB__PG_ACTION__PG_HANDED || ash_list_empty(&pg->inflight));
	want(pg, action, device, incarnation, reason, false);
}

void mdm_accuse(struct sds_pg *pg, uint64_t device, uint64_t incarnation, const char *reason)
{
	want(pg, PB__PG_ACTION__PG_DROP, device, incarnation, reason, true);
}

void mdm_unwant(struct sds_pg *pg)
{
	pg->want.action = 0;
	ash_list_remove(&pg->want_link);
}

static void follow_volume(struct sds *s, int kind, uint64_t id)
{
	if (kind == PB__KIND__KIND_VOLUME)
		thick_volumes_follow(&s->thick_volumes, s->map, id);
}

static void on_object(void *arg, int kind, uint64_t id)
{
	if (kind == PB__KIND__KIND_POOL)
		pg_follow_pools(arg);
	follow_volume(arg, kind, id);
	((struct sds *)arg)->owners_changed |=
		kind == PB__KIND__KIND_DEVICE || kind == PB__KIND__KIND_SDS;
	((struct sds *)arg)->layers_changed |= kind == PB__KIND__KIND_LAYER;
}

static void on_removed(void *arg, int kind, uint64_t id)
{
	if (kind == PB__KIND__KIND_POOL)
		pg_follow_pools(arg);
	follow_volume(arg, kind, id);
	((struct sds *)arg)->layers_changed |= kind == PB__KIND__KIND_LAYER;
}

struct ash_map_watch pg_map_watch(struct sds *s)
{
	return (struct ash_map_watch){
		.row = pg_on_row, .object = on_object, .removed = on_removed, .arg = s};
}

int mdm_take_row(struct sds *s, const struct ash_wire_row *row)
{
	struct ash_map_watch watch = pg_map_watch(s);
	int taken = ash_map_apply_row(s->map, row, &watch);

	if (taken)
		mdm_want_map(s); /* there is more than this row, or it is of a pool unknown here */
	return taken;
}
