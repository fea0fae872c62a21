// SPDX-License-Identifier: MIT
/* Combines the replicated state of peers and groups with the active daemon's last report. */
#include "common/base/units.h"
#include "mdm/core/control/replication/group_health.h"
#include "mdm/core/control/replication/group_integrity.h"
#include "mdm/core/control/snapshots/snapshots.h"
#include "mdm/core/state/reasons.h"
#include "mdm/core/state/replication/group_phase.h"

#define NO_DAEMON "no replication daemon is running; start ashlar-sdr"
#define QUEUED "it waits for the transfers of other groups"

uint64_t replication_lag_ms(struct mdm_service *svc, const Pb__ReplicationGroup *g)
{
	const Pb__RecoveryPoint *point = mdm_group_recoverable(g);
	uint64_t end_ms, outage_ms = group_health_outage_ms(svc, &end_ms);
	uint64_t now = svc_unix_ms(svc), then = point ? point->unix_ms : g->created_unix_ms;

	now += ash_outage_since(then, now, outage_ms, end_ms);
	return now > then && (g->n_members || g->transfer) ? now - then : 0;
}

bool replication_violates_rpo(struct mdm_service *svc, const Pb__ReplicationGroup *g)
{
	return mdm_group_recoverable(g) && replication_lag_ms(svc, g) > g->rpo_s * 1000ULL;
}

static const Pb__GroupView *peer_view(struct mdm_service *svc, const Pb__ReplicationGroup *g)
{
	const Pb__PeerReport *peer = replication_peer_report(svc, g->peer);

	return peer && peer->view ? ASH_PB_FIND(peer->view, groups, uid, g->uid) : NULL;
}

static const Pb__GroupReport *group_report(struct mdm_service *svc, const Pb__ReplicationGroup *g)
{
	const Pb__SdrReport *daemon = replication_active(svc);

	return daemon ? ASH_PB_FIND(daemon, groups, group, g->id) : NULL;
}

/* @text: a daemon's error, which may quote the other cluster. */
static struct ash_error reported_error(const Pb__ReplicationGroup *g, uint32_t cause,
				       const char *text, bool by_peer)
{
	size_t quote = strlen(ASH_PEER_REPORTS_TEXT);
	bool is_own = by_peer && !strncmp(text, ASH_PEER_REPORTS_TEXT, quote);
	bool can_keep_fewer = g->keep > 1 &&
			      ash_cause_of(ASH_MESSAGE_ERROR, cause, text) == ASH_CAUSE_TARGET_FULL;

	return ash_error_make(
		ASH_E_STATE, "%s%s%s", by_peer && !is_own ? ASH_PEER_REPORTS_TEXT : "",
		is_own ? text + quote : text,
		can_keep_fewer ? ", or keep fewer points with `ashlar replication set --keep`"
			       : "");
}

/* ASH_E_UNREACHABLE: the cause is not specific to the group, and has a warning of its own. */
struct ash_error replication_obstacle(struct mdm_service *svc, const Pb__ReplicationGroup *g)
{
	const Pb__PeerReport *link = replication_peer_report(svc, g->peer);
	const Pb__GroupReport *own = group_report(svc, g);
	const char *peer = mdm_group_peer_name(svc->st, g);
	const Pb__GroupView *view = peer_view(svc, g);
	struct ash_error failover = group_health_failover(svc, g, view);

	if (!mdm_remote(svc->st, g->peer))
		return ash_error_make(
			ASH_E_STATE,
			"the restored backup lacks its peer; before pairing again, run "
			"`ashlar replication delete %s --keep-points`",
			g->name);
	if (g->claim && view && *view->error)
		return ash_error_make(ASH_E_STATE, "peer \"%s\" cannot fail back: %s", peer,
				      view->error);
	if (g->conflict)
		return ash_error_make(
			ASH_E_STATE,
			"this cluster and peer \"%s\" are both the source; on the one "
			"whose volumes are to be replaced, run `ashlar replication "
			"failback %s`",
			peer, g->name);
	if (replication_is_known(svc) && !replication_active(svc))
		return ash_error_make(ASH_E_UNREACHABLE, NO_DAEMON);
	if (link && !link->view && *link->error)
		return ash_error_make(ASH_E_UNREACHABLE, "peer \"%s\" is unreachable: %s", peer,
				      link->error);
	/* A view may be a moment older than the first recovery point. */
	if (link && link->view && !view &&
	    (g->common || (!ash_group_is_source(g) && g->n_members)) &&
	    svc_unix_ms(svc) > g->created_unix_ms + SDR_LEASE_MS)
		return ash_error_make(
			ASH_E_STATE,
			"peer \"%s\" has deleted the group; to release the volumes here, "
			"run `ashlar replication delete %s`",
			peer, g->name);
	if (ash_failed(&failover))
		return failover;
	if (view && view->role == g->role && !ash_group_is_source(g) && !g->handover &&
	    !view->handover)
		return ash_error_make(
			ASH_E_STATE,
			"neither cluster is the source; on the one with the right data, "
			"run `ashlar replication promote %s --force`",
			g->name);
	if (view && view->paused && !ASH_GROUP_IS_HELD(view) && ash_group_is_source(g))
		return ash_error_make(
			ASH_E_STATE,
			"peer \"%s\" has paused the group; on that cluster, run `ashlar "
			"replication resume %s`",
			peer, g->name);
	if (own && *own->error)
		return reported_error(g, own->cause, own->error, false);
	if (view && *view->error && (!ash_group_is_source(g) || view->diverged))
		return reported_error(g, view->cause, view->error, true);
	return ash_error_ok();
}

struct ash_error replication_delay(struct mdm_service *svc, const Pb__ReplicationGroup *g)
{
	const Pb__GroupReport *own = group_report(svc, g);
	struct ash_error err = replication_obstacle(svc, g);

	return !ash_failed(&err) && own && own->queued ? ash_error_make(ASH_E_STATE, QUEUED) : err;
}

static const char *group_state(struct mdm_service *svc, const Pb__ReplicationGroup *g, bool stalled)
{
	const Pb__GroupView *view = peer_view(svc, g);

	if (g->conflict)
		return "conflict";
	if (g->failover || g->handover)
		return "failover";
	if (g->paused || (view && view->paused))
		return "paused";
	if (!ash_group_is_source(g) && !g->common && mdm_group_has_contents(g))
		return "failback";
	if (stalled)
		return "stalled";
	if (!g->n_members && !g->transfer)
		return "empty";
	return g->common ? "replicating" : "initializing";
}

/* The RPO applies only from the first point on, so no other warning would ever follow. */
static struct ash_error paused_without_point(struct mdm_service *svc, const Pb__ReplicationGroup *g)
{
	const Pb__GroupView *view = peer_view(svc, g);

	if (!(g->paused || (view && view->paused)) || mdm_group_recoverable(g) ||
	    !(g->n_members || g->n_announced || g->transfer))
		return ash_error_ok();
	return ash_error_make(ASH_E_STATE,
			      "it is paused and has no recovery point, so its volumes are not "
			      "protected; %srun `ashlar replication resume %s`",
			      g->paused ? "" : "on the peer, ", g->name);
}

struct ash_error replication_stall(struct mdm_service *svc, const Pb__ReplicationGroup *g)
{
	struct ash_error err = replication_obstacle(svc, g);
	const char *state = group_state(svc, g, ash_failed(&err));
	/* An outage concerns every group, so it is logged only where no RPO event will follow. */
	bool is_outage =
		err.code == ASH_E_UNREACHABLE && (mdm_group_recoverable(g) || !g->n_members);

	if (!strcmp(state, "paused"))
		return paused_without_point(svc, g);
	return is_outage || g->conflict ? ash_error_ok() : err;
}

static void warn_about_group(struct mdm_service *svc, Pb__QueryReply *q,
			     const Pb__ReplicationGroup *g, const Pb__GroupStatus *s)
{
	struct ash_error stall = replication_stall(svc, g);
	char lag[ASH_QUANTITY_TEXT], rpo[ASH_QUANTITY_TEXT];

	if (!strcmp(s->state, "conflict"))
		mdm_reason_add(q, MDM_WARNING, "REPLICATION_CONFLICT", "replication-group", s->name,
			       "replication group \"%s\": %s", s->name, s->error);
	else if (ash_failed(&stall) && stall.code != ASH_E_UNREACHABLE)
		mdm_reason_add(q, MDM_WARNING, "REPLICATION_STALLED", "replication-group", s->name,
			       "replication group \"%s\" is stalled: %s", s->name, stall.message);
	if (s->rpo_violated)
		mdm_reason_add(
			q, MDM_WARNING, "REPLICATION_RPO_VIOLATED", "replication-group", s->name,
			"replication group \"%s\" lags by %s, more than its RPO of %s%s; see "
			"`ashlar replication show %s`",
			s->name, ash_duration_format(s->lag_ms / 1000, lag),
			ash_duration_format(s->rpo_s, rpo), s->queued ? ": " QUEUED : "", s->name);
}

/* The result borrows from the state and from @obstacle. */
static Pb__GroupStatus describe_group(struct mdm_service *svc, const Pb__ReplicationGroup *g,
				      struct ash_error *obstacle)
{
	const Pb__RecoveryPoint *point = mdm_group_recoverable(g);
	const Pb__GroupReport *report = group_report(svc, g);
	const Pb__GroupView *view = peer_view(svc, g);
	Pb__GroupStatus s = PB__GROUP_STATUS__INIT;

	s.id = g->id;
	s.name = g->name;
	s.uid = g->uid;
	s.peer = g->peer;
	s.peer_name = (char *)mdm_group_peer_name(svc->st, g);
	s.role = g->role;
	s.epoch = g->epoch;
	s.state = (char *)group_state(svc, g, ash_failed(obstacle));
	s.phase = (char *)mdm_group_phase_name(mdm_group_phase(g));
	s.error = obstacle->message;
	s.rpo_s = g->rpo_s;
	s.keep = g->keep;
	s.remote_pool = g->remote_pool;
	s.paused = g->paused;
	s.pause_kind = view && !g->pause_kind ? view->pause_kind : g->pause_kind;
	s.took_over = g->took_over;
	s.claiming = g->claim != 0;
	s.announced = view && view->version == g->version;
	s.refused = report && report->refused_version == g->version;
	s.domain = g->domain;
	s.remote_domain = g->remote_domain;
	s.lag_ms = replication_lag_ms(svc, g);
	s.rpo_violated = replication_violates_rpo(svc, g);
	s.point = point ? point->number : 0;
	s.progress = report && report->transferring ? (Pb__GroupReport *)report : NULL;
	s.queued = report && report->queued;
	s.totals = g->totals;
	s.test_volumes = g->test_volumes;
	s.n_test_volumes = g->n_test_volumes;
	s.diverged_snapshots = g->diverged_snapshots;
	s.n_diverged_snapshots = g->n_diverged_snapshots;
	return s;
}

static void add_group(struct mdm_service *svc, Pb__QueryReply *q, const Pb__ReplicationGroup *g,
		      bool detailed)
{
	struct ash_error obstacle = replication_obstacle(svc, g);
	Pb__GroupStatus borrowed = describe_group(svc, g, &obstacle);
	Pb__GroupStatus *s = MDM_LIST_ADD(q->replication, groups, &borrowed);

	for (size_t i = 0; i < g->n_members; i++) {
		Pb__ReplicationMember m = *g->members[i];

		m.volume_name = (char *)mdm_name(svc->st, PB__KIND__KIND_VOLUME, m.volume);
		m.n_labels = 0;
		m.source_size = mdm_replica_source_size(svc->st, g, &m);
		MDM_LIST_ADD(s, members, &m);
	}
	for (size_t i = 0; i < g->n_points; i++) {
		Pb__RecoveryPoint point = *g->points[i];

		point.n_volumes = detailed ? point.n_volumes : 0;
		MDM_LIST_ADD(s, points, &point);
	}
	s->staged_bytes = detailed ? layer_use_staged(svc, g) : 0;
	warn_about_group(svc, q, g, s);
	group_health_report(svc, q, g, s);
	group_integrity_report(svc, q, g, peer_view(svc, g), s);
}

static void add_peer(struct mdm_service *svc, Pb__QueryReply *q, const Pb__Peer *peer)
{
	const Pb__PeerReport *link = replication_peer_report(svc, peer->id);
	const Pb__Replication *r = mdm_replication(svc->st);
	struct ash_error one_way = group_health_two_way(link, peer->name, ASH_PEER_ONE_WAY_MS);
	Pb__PeerStatus s = PB__PEER_STATUS__INIT;

	s.id = peer->id;
	s.name = peer->name;
	s.system = peer->system;
	s.addresses = peer->addresses;
	s.n_addresses = peer->n_addresses;
	s.bytes_per_s = peer->bytes_per_s;
	s.remote_control = peer->remote_control;
	s.state = (char *)(peer->secret.len ? "pairing" : "unreachable");
	for (size_t i = 0; i < r->n_groups; i++)
		s.groups += r->groups[i]->peer == peer->id;
	if (link && link->view && !peer->secret.len) {
		s.state = (char *)"connected";
		s.rtt_us = link->rtt_us;
		s.pools = link->view->pools;
		s.n_pools = link->view->n_pools;
		s.error = one_way.message;
		if (ash_failed(&one_way))
			mdm_reason_add(q, MDM_WARNING, "PEER_ONE_WAY", "peer", s.name,
				       "no planned failover is possible: %s", s.error);
	} else if (link && *link->error) {
		s.error = link->error;
		mdm_reason_add(q, MDM_WARNING, "PEER_UNREACHABLE", "peer", s.name,
			       "peer \"%s\" is unreachable: %s", s.name, s.error);
	} else if (replication_is_known(svc) && !replication_active(svc)) {
		s.error = (char *)NO_DAEMON;
	}
	MDM_LIST_ADD(q->replication, peers, &s);
}

void replication_report(struct mdm_service *svc, Pb__QueryReply *q, bool detailed)
{
	const Pb__Replication *r = mdm_replication(svc->st);

	if (!r->revision && !detailed)
		return;
	q->replication = ash_pb_clone(&(Pb__ReplicationStatus)PB__REPLICATION_STATUS__INIT);
	for (size_t i = 0; i < SDR_DAEMONS_MAX; i++) {
		const Pb__SdrReport *report = replication_daemon(svc, i);
		Pb__SdrStatus s = PB__SDR_STATUS__INIT;

		if (!report)
			continue;
		s.name = report->name;
		s.address = report->address;
		s.active = report == replication_active(svc);
		MDM_LIST_ADD(q->replication, daemons, &s);
	}
	if (r->n_peers && !q->replication->n_daemons && replication_is_known(svc))
		mdm_reason_add(q, MDM_WARNING, "SDR_DOWN", NULL, NULL, NO_DAEMON);
	for (size_t i = 0; i < r->n_peers; i++)
		add_peer(svc, q, r->peers[i]);
	for (size_t i = 0; i < r->n_groups; i++)
		add_group(svc, q, r->groups[i], detailed);
}
