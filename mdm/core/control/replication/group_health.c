// SPDX-License-Identifier: MIT
#include "mdm/core/control/replication/group_health.h"

#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/size.h"
#include "mdm/core/apply/replication/group_recovery.h"
#include "mdm/core/control/clock.h"
#include "mdm/core/state/migration/tables.h"
#include "mdm/core/state/reasons.h"

#define HANDOVER_MS 10000 /* it normally takes two polls */
#define WARN(q, code, g, ...)                                                                      \
	mdm_reason_add(q, MDM_WARNING, code, "replication-group", (g)->name, __VA_ARGS__)

uint64_t group_health_outage_ms(struct mdm_service *svc, uint64_t *ret_end_unix_ms)
{
	const struct svc_clock *c = &svc->clock;
	uint64_t now = svc_unix_ms(svc);

	*ret_end_unix_ms = 0;
	if (c->continuous || !c->skewed_since || c->offset_ms <= 0 || !ctl_clock_is_plausible(svc))
		return 0;
	*ret_end_unix_ms = now - ash_real_elapsed_ns(c->skewed_at, c->base) / SVC_MS;
	return (uint64_t)c->offset_ms;
}

struct ash_error group_health_two_way(const Pb__PeerReport *link, const char *peer,
				      uint64_t limit_ms)
{
	if (!link || !link->view || link->view->unheard_ms < limit_ms)
		return ash_error_ok();
	return ash_error_make(ASH_E_STATE,
			      "peer \"%s\" answers, but does not connect to this cluster; on that "
			      "cluster, see `ashlar peer list`",
			      peer);
}

struct ash_error group_health_failover(struct mdm_service *svc, const Pb__ReplicationGroup *g,
				       const Pb__GroupView *view)
{
	const Pb__RecoveryPoint *point = ash_group_newest(g);
	const char *peer = mdm_group_peer_name(svc->st, g);
	uint64_t since = g->handover_unix_ms ?: point ? point->unix_ms : 0;
	struct ash_error err = group_health_two_way(replication_peer_report(svc, g->peer), peer,
						    ASH_PEER_ONE_WAY_MS);

	if (g->failover && ash_failed(&err))
		return ash_error_make(ASH_E_STATE,
				      "the failover waits: %.200s. To keep the volumes here, run "
				      "`ashlar replication failover %s --cancel`",
				      err.message, g->name);
	if (!g->handover || !view || view->role != g->role ||
	    svc_unix_ms(svc) < since + HANDOVER_MS)
		return ash_error_ok();
	return ash_error_make(
		ASH_E_STATE,
		"peer \"%s\" has not taken over, so the volumes are read-only in both "
		"clusters; on that cluster, see `ashlar replication show %s`, or run "
		"`ashlar replication promote %s --force`",
		peer, g->name, g->name);
}

/* ---------------------------------------------------------------- unavailable PGs */

bool group_health_has_unavailable_pgs(const struct mdm_rows *rows)
{
	for (uint32_t pg = 0; pg < rows->pg_count; pg++)
		if (rows->row[pg].replicas && !rows->row[pg].primary)
			return true;
	return false;
}

static bool places_member(const struct mdm_state *st, const struct mdm_rows *rows,
			  const Pb__ReplicationGroup *g)
{
	for (size_t i = 0; i < g->n_members; i++) {
		const Pb__Volume *vol = mdm_volume(st, g->members[i]->volume);

		if (vol && MDM_PLACED_BY(vol) == rows->pool)
			return true;
	}
	return false;
}

const Pb__Pool *group_health_unavailable(const struct mdm_state *st, const Pb__ReplicationGroup *g)
{
	for (size_t i = 0; i < st->rows_count; i++)
		if (group_health_has_unavailable_pgs(st->rows[i]) &&
		    places_member(st, st->rows[i], g))
			return mdm_pool(st, st->rows[i]->pool);
	return NULL;
}

void group_health_list_unavailable(const struct mdm_state *st, uint64_t **ids, size_t *count)
{
	const Pb__Replication *r = mdm_replication(st);

	for (size_t i = 0; r->n_groups && i < st->rows_count; i++) {
		if (!group_health_has_unavailable_pgs(st->rows[i]))
			continue;
		for (size_t k = 0; k < r->n_groups; k++)
			if (places_member(st, st->rows[i], r->groups[k]))
				mdm_ids_append(ids, count, r->groups[k]->id);
	}
}

/* ---------------------------------------------------------------- space */

static bool has_points_in(const struct mdm_state *st, const Pb__ReplicationGroup *g, uint64_t pool)
{
	for (size_t i = 0; ash_group_is_source(g) && i < g->n_points; i++)
		for (size_t k = 0; k < g->points[i]->n_volumes; k++) {
			const Pb__Volume *vol = mdm_volume(st, g->points[i]->volumes[k]->snapshot);

			if (vol && vol->pool == pool)
				return true;
		}
	return false;
}

const char *group_health_room_advice(const struct mdm_state *st, uint64_t pool)
{
	const Pb__Replication *r = mdm_replication(st);

	for (size_t i = 0; i < r->n_groups; i++)
		if (has_points_in(st, r->groups[i], pool))
			return "add devices, delete snapshots or volumes, or free the recovery points "
			       "of a replication group (see `ashlar replication pause --help`)";
	return NULL;
}

/* An upper bound: the points hold only what the volume has overwritten since the oldest. */
static uint64_t held_bytes(struct mdm_service *svc, const Pb__ReplicationGroup *g, uint64_t pool)
{
	struct ash_htab by_layer = {0};
	uint64_t newer = 0, older = 0;

	for (size_t i = 0; i < g->n_members; i++) {
		const Pb__Volume *vol = mdm_volume(svc->st, g->members[i]->volume), *oldest = NULL;
		uint64_t *sum = &newer;

		for (size_t k = 0; !oldest && k < g->n_points; k++) {
			const Pb__PointVolume *v =
				ash_point_volume(g->points[k], g->members[i]->key);

			oldest = v ? mdm_volume(svc->st, v->snapshot) : NULL;
		}
		for (const Pb__Layer *l = vol && oldest ? mdm_layer(svc->st, vol->layer) : NULL; l;
		     l = mdm_layer(svc->st, l->parent)) {
			sum = l->id == oldest->layer ? &older : sum;
			if (ash_htab_put(&by_layer, l->id, sum))
				abort();
		}
	}
	if (by_layer.count)
		room_allocated(svc, pool, &by_layer);
	ash_htab_done(&by_layer);
	return MIN(newer, older);
}

static void warn_about_space(struct mdm_service *svc, Pb__QueryReply *q,
			     const Pb__ReplicationGroup *g)
{
	bool can_discard = mdm_groups_have_recovery(svc->st);
	char size[24];

	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		uint64_t bytes =
			has_points_in(svc->st, g, pool->id) && room_closed_groups(svc, pool)
				? held_bytes(svc, g, pool->id)
				: 0;

		if (!bytes)
			continue;
		ash_size_format(bytes, size, sizeof(size));
		if (can_discard)
			WARN(q, "REPLICATION_HOLDS_SPACE", g,
			     "the recovery points of replication group \"%s\" hold up to %s in "
			     "storage pool \"%s\"; to free them, run `ashlar replication pause %s "
			     "--discard`. Resuming then sends a full copy",
			     g->name, size, pool->name, g->name);
		else
			WARN(q, "REPLICATION_HOLDS_SPACE", g,
			     "the recovery points of replication group \"%s\" hold up to %s in "
			     "storage pool \"%s\"; to free them and end the replication, run "
			     "`ashlar replication delete %s`",
			     g->name, size, pool->name, g->name);
	}
}

/* ---------------------------------------------------------------- volumes */

/* One warning of each kind per group; `replication show` lists all volumes. */
static void warn_about_members(const struct mdm_state *st, Pb__QueryReply *q,
			       const Pb__ReplicationGroup *g)
{
	const Pb__ReplicationMember *displaced = ASH_PB_FIND(g, members, displaced, true);

	if (displaced)
		WARN(q, "REPLICATION_NAME_TAKEN", g,
		     "volume \"%s\" is not the copy of the peer's volume in replication group "
		     "\"%s\"; that is \"%s\". Rename or delete the former, and the copy takes its "
		     "name; or rename the copy",
		     displaced->remote_name, g->name, displaced->name);
	for (size_t i = 0; mdm_replication(st)->recovery && i < g->n_members; i++) {
		const Pb__ReplicationMember *m = g->members[i];
		const Pb__ReplicationMember *theirs =
			m->has_labels ? NULL : ASH_PB_FIND(g, announced, key, m->key);

		if (m->has_labels || (!ash_group_is_source(g) && !(theirs && theirs->has_labels)))
			continue;
		WARN(q, "REPLICATION_LABELS_OMITTED", g,
		     "the labels of volume \"%s\" in replication group \"%s\" are not replicated, "
		     "because there are too many; remove some labels in this cluster",
		     m->name, g->name);
		break;
	}
}

void group_health_report(struct mdm_service *svc, Pb__QueryReply *q, const Pb__ReplicationGroup *g,
			 Pb__GroupStatus *s)
{
	for (size_t i = 0; i < g->n_unprotected; i++) {
		s->unprotected = mdm_list_grow(s->unprotected, s->n_unprotected);
		s->unprotected[s->n_unprotected++] =
			ash_xstrdup(mdm_name(svc->st, PB__KIND__KIND_VOLUME, g->unprotected[i]));
	}
	if (s->n_unprotected)
		WARN(q, "REPLICATION_VOLUME_UNPROTECTED", g,
		     "volume \"%s\"%s left replication group \"%s\" and is not replicated; add it "
		     "again at the source, or to accept this, run `ashlar replication "
		     "remove-volume %s %s`",
		     s->unprotected[0], s->n_unprotected > 1 ? ", among others," : "", g->name,
		     g->name, s->unprotected[0]);
	warn_about_members(svc->st, q, g);
	warn_about_space(svc, q, g);
}
