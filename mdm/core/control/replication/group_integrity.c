// SPDX-License-Identifier: MIT
#include "mdm/core/control/replication/group_integrity.h"

#include "common/base/size.h"
#include "mdm/core/apply/replication/group_recovery.h"
#include "mdm/core/control/replication/group_health.h"
#include "mdm/core/state/reasons.h"

#define FUTURE_MS 60000 /* a restore can put the last verification in the future */
#define WARN(q, code, g, ...)                                                                      \
	mdm_reason_add(q, MDM_WARNING, code, "replication-group", (g)->name, __VA_ARGS__)

static const char *damage_of(const Pb__ReplicationGroup *g, const Pb__GroupView *view)
{
	const Pb__RecoveryPoint *point = mdm_group_recoverable(g);

	if (ash_point_is_damaged(point))
		return "a data loss in this cluster may have damaged the newest recovery point";
	if (view && view->damaged_point && view->damaged_point == g->common)
		return "a data loss at the peer may have damaged the newest recovery point";
	return NULL;
}

static void report_damage(Pb__QueryReply *q, const Pb__ReplicationGroup *g,
			  const Pb__GroupView *view, Pb__GroupStatus *s)
{
	const char *damage = damage_of(g, view);

	for (size_t i = 0; i < g->n_points; i++) {
		const Pb__RecoveryPoint *point = g->points[i];

		if (ash_point_is_damaged(point))
			mdm_ids_append(&s->damaged_points, &s->n_damaged_points, point->number);
		if (ash_point_differs(point))
			mdm_ids_append(&s->differing_points, &s->n_differing_points, point->number);
	}
	if (!damage && ash_point_differs(mdm_group_recoverable(g)))
		mdm_set_string(&s->damage,
			       "the clusters' copies of the newest recovery point differ");
	if (!damage)
		return;
	mdm_set_string(&s->damage, damage);
	WARN(q, "REPLICATION_POINTS_DAMAGED", g,
	     "replication group \"%s\": %s; a full copy replaces it. See `ashlar replication show %s`",
	     g->name, damage, g->name);
}

/* ---------------------------------------------------------------- verification */

struct ash_error group_integrity_support(struct mdm_service *svc, const Pb__ReplicationGroup *g)
{
	const Pb__PeerReport *link = replication_peer_report(svc, g->peer);
	const Pb__SdrReport *daemon = replication_active(svc);

	if (daemon && !daemon->verification)
		return ash_error_make(ASH_E_UNSUPPORTED,
				      "replication daemon \"%s\" cannot verify; update ashlar-sdr",
				      daemon->name);
	if (link && link->view && !link->view->verification)
		return ash_error_make(ASH_E_UNSUPPORTED,
				      "peer \"%s\" cannot verify; update that cluster and its "
				      "ashlar-sdr to 0.4.0, and run `ashlar system upgrade` there",
				      mdm_group_peer_name(svc->st, g));
	return ash_error_ok();
}

bool group_integrity_is_due(struct mdm_service *svc, const Pb__ReplicationGroup *g)
{
	uint64_t since = g->verify_unix_ms ?: g->created_unix_ms, now = svc_unix_ms(svc);
	const Pb__PeerReport *link = replication_peer_report(svc, g->peer);
	uint64_t interval_ms = ash_verify_interval_s(g) * 1000ULL;

	return interval_ms && (now >= since + interval_ms || now + FUTURE_MS < since) && link &&
	       link->view && !group_integrity_support(svc, g).code;
}

/* A repaired difference still has an unknown cause, so it is reported until a pass finds none. */
static void warn_about_differences(const struct mdm_state *st, Pb__QueryReply *q,
				   const Pb__ReplicationGroup *g)
{
	const Pb__Verification *running = g->verification;
	const Pb__Verification *pass = running && running->differing_bytes ? running : g->verified;
	char size[24];

	if (g->took_over && ash_point_differs(mdm_group_recoverable(g))) {
		WARN(q, "REPLICATION_DIFFERS", g,
		     "replication group \"%s\" was promoted at a recovery point that differs from "
		     "its source, and nothing repairs that; check the volumes. A failback of peer "
		     "\"%s\" keeps its contents there as snapshots",
		     g->name, mdm_group_peer_name(st, g));
	} else if (ash_point_differs(mdm_group_recoverable(g))) {
		WARN(q, "REPLICATION_DIFFERS", g,
		     "replication group \"%s\": the newest recovery point differs from its copy at "
		     "peer \"%s\"; the next point repairs the target. See `ashlar replication show %s`",
		     g->name, mdm_group_peer_name(st, g), g->name);
	} else if (pass && pass->differing_bytes && g->n_members) {
		WARN(q, "REPLICATION_DIFFERS", g,
		     "replication group \"%s\": a verification found %s that differed, and a newer "
		     "recovery point has repaired that; to confirm it, run `ashlar replication "
		     "verify %s`%s",
		     g->name, ash_size_format(pass->differing_bytes, size, sizeof(size)), g->name,
		     ash_group_is_source(g) ? "" : " on the source");
	}
}

static void report_progress(const Pb__ReplicationGroup *g, Pb__GroupStatus *s)
{
	const Pb__RecoveryPoint *point = mdm_group_recoverable(g);

	s->verification = ash_pb_clone(g->verification);
	for (size_t i = 0; point && i < point->n_volumes; i++) {
		s->verify_done_bytes += ash_verified_bytes(g->verification, point->volumes[i]);
		s->verify_size_bytes += point->volumes[i]->size;
	}
}

/* A read of an unavailable PG waits, so the daemon would report only a timeout, and late. */
static struct ash_error verify_obstacle(struct mdm_service *svc, const Pb__ReplicationGroup *g,
					const Pb__GroupView *view)
{
	const Pb__SdrReport *daemon = replication_active(svc);
	const Pb__GroupReport *report = daemon ? ASH_PB_FIND(daemon, groups, group, g->id) : NULL;
	const Pb__Pool *pool = g->verification ? group_health_unavailable(svc->st, g) : NULL;
	struct ash_error err = group_integrity_support(svc, g);

	if (ash_failed(&err))
		return err;
	if (pool)
		return ash_error_make(ASH_E_STATE,
				      "%s \"%s\" has unavailable PGs; see `ashlar status`",
				      mdm_pool_noun(pool->name), pool->name);
	if (g->verification && view && view->unavailable)
		return ash_error_make(
			ASH_E_STATE,
			"peer \"%s\" has unavailable PGs; on that cluster, see `ashlar status`",
			mdm_group_peer_name(svc->st, g));
	return report && *report->verify_error
		       ? ash_error_make(ASH_E_STATE, "%s", report->verify_error)
		       : err;
}

static void report_verification(struct mdm_service *svc, Pb__QueryReply *q,
				const Pb__ReplicationGroup *g, const Pb__GroupView *view,
				Pb__GroupStatus *s)
{
	struct ash_error obstacle = verify_obstacle(svc, g, view);

	s->verify_interval_s = ash_verify_interval_s(g);
	s->verified = ash_pb_clone(g->verified);
	s->full_requested = ash_full_copy_is_requested(g);
	s->full_withdrawn = g->full_withdrawn;
	mdm_set_string(&s->verify_error, obstacle.message);
	warn_about_differences(svc->st, q, g);
	if (!g->verification)
		return;
	report_progress(g, s);
	/* An error of the group itself has its own warning. */
	if (*s->verify_error && !*s->error && !g->paused)
		WARN(q, "REPLICATION_VERIFY_STALLED", g,
		     "the verification of replication group \"%s\" is stalled: %s", g->name,
		     s->verify_error);
}

void group_integrity_report(struct mdm_service *svc, Pb__QueryReply *q,
			    const Pb__ReplicationGroup *g, const Pb__GroupView *view,
			    Pb__GroupStatus *s)
{
	report_damage(q, g, view, s);
	if (mdm_has_verification(svc->st))
		report_verification(svc, q, g, view, s);
}
