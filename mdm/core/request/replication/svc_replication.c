// SPDX-License-Identifier: MIT
#include "mdm/core/request/replication/svc_replication.h"
#include "mdm/core/control/ledger/ledger.h"

#include <stdio.h>

#include "common/base/clean.h"
#include "common/base/name.h"
#include "common/base/size.h"
#include "mdm/core/apply/replication/verification.h"
#include "mdm/core/control/backups/backups.h"
#include "mdm/core/control/replication/group_health.h"
#include "mdm/core/control/replication/group_integrity.h"
#include "mdm/core/control/snapshots/snapshots.h"
#include "mdm/core/request/replication/group_orders.h"
#include "mdm/core/request/roll_call.h"
#include "mdm/core/request/snapshots/svc_snapshot.h"
#include "mdm/core/state/gate.h"

#define OP(name) PB__REPLICATION_OP__REPLICATION_##name

/* Borrows the addresses of the running daemons, and returns their number. */
static size_t daemon_addresses(struct mdm_service *svc, char *ret_addresses[SDR_DAEMONS_MAX])
{
	size_t count = 0;

	for (size_t i = 0; i < SDR_DAEMONS_MAX; i++)
		if (replication_daemon(svc, i))
			ret_addresses[count++] = replication_daemon(svc, i)->address;
	return count;
}

/* ---------------------------------------------------------------- the daemon */

/* The caller frees body->rooms and its elements. */
static void add_rooms(struct mdm_service *svc, const Pb__ReplicationGroup *g, Pb__SdrReply *body)
{
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		Pb__ReceivingRoom room = PB__RECEIVING_ROOM__INIT;

		room.group = g->id;
		room.pool = pool->id;
		room.bytes = ledger_receiving_room(svc, g, pool->id);
		if (room.bytes != UINT64_MAX)
			MDM_LIST_ADD(body, rooms, &room);
	}
}

void svc_sdr_report(struct mdm_session *s, uint64_t id, const Pb__SdrReport *r)
{
	const struct mdm_state *st = s->svc->st;
	struct ash_error err = mdm_gate_require(st, ASH_GATE_REPLICATION, "replication");
	ash_auto_free char **pools = NULL;
	uint64_t full_groups[ASH_REPLICATION_GROUPS_MAX];
	Pb__SdrReply body = PB__SDR_REPLY__INIT;
	Pb__Reply reply = PB__REPLY__INIT;
	char *addresses[SDR_DAEMONS_MAX];

	if (!ash_failed(&err))
		err = ash_name_check("replication daemon", r->name);
	if (!ash_failed(&err))
		err = mdm_check_peer_addresses(&r->address, 1);
	if (ash_failed(&err)) {
		svc_reply_error(s, id, &err);
		return;
	}
	body.active = replication_heartbeat(s->svc, r);
	roll_call_hear_sdr(s->svc, r);
	if (body.active && r->revision != mdm_replication(st)->revision)
		body.state = st->secrets->replication;
	if (body.active && r->backups && r->backups_revision != mdm_backups(st)->revision)
		body.backups = (Pb__Backups *)mdm_backups(st);
	body.unix_ms = svc_unix_ms(s->svc);
	body.outage_ms = group_health_outage_ms(s->svc, &body.outage_end_unix_ms);
	body.verification = mdm_has_verification(st);
	body.backup_logbook = mdm_has_backup_logbook(st);
	body.system = st->system->uuid;
	body.system_name = st->system->name;
	body.addresses = addresses;
	body.n_addresses = daemon_addresses(s->svc, addresses);
	body.pools = pools = ash_xcalloc(st->table[PB__KIND__KIND_POOL].count + 1, sizeof(*pools));
	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (!pool->table)
			pools[body.n_pools++] = pool->name;
	body.full_groups = full_groups;
	for (size_t i = 0; body.active && i < mdm_replication(st)->n_groups; i++) {
		const Pb__ReplicationGroup *g = mdm_replication(st)->groups[i];

		if (!g->transfer)
			continue;
		add_rooms(s->svc, g, &body);
		if (ledger_admit_receiving(s->svc, g).code)
			full_groups[body.n_full_groups++] = g->id;
	}
	if (body.active) {
		group_health_list_unavailable(st, &body.unavailable_groups,
					      &body.n_unavailable_groups);
		backups_list_unavailable(st, &body);
		catalogs_exchange(s->svc, r, &body);
		group_orders_exchange(s->svc, r, &body);
	}
	reply.r_case = PB__REPLY__R_SDR;
	reply.sdr = &body;
	svc_reply(s, id, &reply);
	for (size_t i = 0; i < body.n_rooms; i++)
		ash_pb_free(body.rooms[i]);
	for (size_t i = 0; i < body.n_orders; i++)
		ash_pb_free(body.orders[i]);
	free(body.rooms);
	free(body.orders);
	free(body.unavailable_groups);
	free(body.unavailable_readers);
	free(body.wanted_catalogs);
}

static Pb__CmdSnapshot *snapshot_for(struct mdm_service *svc, const Pb__CmdSdr *r)
{
	Pb__CmdSnapshot *c = ash_pb_clone(&(Pb__CmdSnapshot)PB__CMD_SNAPSHOT__INIT);
	Pb__ReplicationCut cut = PB__REPLICATION_CUT__INIT;
	ash_auto_free uint64_t *volumes = NULL;
	size_t count;

	cut.op = r->op;
	cut.sdc = r->sdc;
	cut.group = r->group;
	cut.point = r->point;
	cut.unix_ms = svc_unix_ms(svc);
	cut.link_bytes = r->totals ? r->totals->last_bytes : 0;
	cut.duration_ms = r->totals ? r->totals->last_ms : 0;
	c->replication = ash_pb_clone(&cut);
	volumes = mdm_replication_cut_volumes(svc->st, &cut, &count);
	for (size_t i = 0; i < count; i++)
		MDM_LIST_ADD(c, defs, &(Pb__SnapshotDef)PB__SNAPSHOT_DEF__INIT)->volume =
			volumes[i];
	return c;
}

/* The peer may have a feature that this cluster has not enabled. */
static void drop_announced_names(const Pb__ReplicationGroup *settings)
{
	for (size_t i = 0; settings && i < settings->n_members; i++) {
		Pb__ReplicationMember *m = settings->members[i];

		mdm_set_string(&m->name, "");
		mdm_set_string(&m->serial, "");
		m->has_labels = false;
		while (m->n_labels)
			MDM_LIST_DROP(m, labels, m->labels[0]);
	}
}

static void drop_verification_fields(Pb__CmdSdr *c)
{
	c->after_loss = false;
	if (c->settings)
		c->settings->verify_interval_s = 0;
	for (size_t i = 0; c->transfer && i < c->transfer->n_volumes; i++)
		c->transfer->volumes[i]->repairs = false;
}

static struct ash_error admit_offer(struct mdm_service *svc, const Pb__ReplicationGroup *g,
				    const Pb__CmdSdr *r)
{
	struct ash_error err = ledger_admit_receiving(svc, g);
	Pb__Command cmd = PB__COMMAND__INIT;

	cmd.c_case = PB__COMMAND__C_SDR;
	cmd.sdr = (Pb__CmdSdr *)r;
	if (!ash_failed(&err))
		err = ledger_admit_purging(svc, &cmd, &(bool){false});
	return ash_failed(&err) ? err : ledger_confirm(svc, &cmd, g->id);
}

void svc_sdr(struct mdm_session *s, uint64_t id, const Pb__CmdSdr *r)
{
	struct ash_error err = mdm_gate_require(s->svc->st, ASH_GATE_REPLICATION, "replication");
	const Pb__ReplicationGroup *receiver =
		r->op == SDR_OP(BEGIN) && r->settings
			? ASH_PB_FIND(mdm_replication(s->svc->st), groups, uid, r->settings->uid)
			: NULL;
	struct svc_call *call;

	if (!ash_failed(&err) && r->backup)
		err = mdm_gate_require(s->svc->st, ASH_GATE_BACKUPS, "a backup");
	if (!ash_failed(&err) && receiver)
		err = admit_offer(s->svc, receiver, r);
	if (!ash_failed(&err) &&
	    (r->op == SDR_OP(ACTIVATE) || r->op == SDR_OP(RPO) || r->op == SDR_OP(VERIFY) ||
	     r->op == SDR_OP(BACKUP_MISSED) || r->op == SDR_OP(BACKUP_OVERDUE)))
		err = ash_error_make(ASH_E_INVALID, "only the MDM leader proposes that");
	if (ash_failed(&err)) {
		svc_reply_error(s, id, &err);
		return;
	}
	call = svc_call_new(s, id);
	call->cmd = ash_pb_clone(&(Pb__Command)PB__COMMAND__INIT);
	if (r->op == SDR_OP(TAKE) || r->op == SDR_OP(SAVE) || r->op == SDR_OP(COMMIT)) {
		call->cmd->c_case = PB__COMMAND__C_SNAPSHOT;
		call->cmd->snapshot = snapshot_for(s->svc, r);
		admin_cut_start(call);
		return;
	}
	call->cmd->c_case = PB__COMMAND__C_SDR;
	call->cmd->sdr = ash_pb_clone(r);
	if (!mdm_gate_enabled(s->svc->st, ASH_GATE_REPLICATION_RECOVERY))
		drop_announced_names(call->cmd->sdr->settings);
	if (!mdm_has_verification(s->svc->st))
		drop_verification_fields(call->cmd->sdr);
	svc_admin_propose(call);
}

/* ---------------------------------------------------------------- peers */

static struct ash_error resolve_peer(const struct mdm_state *st, const char *name, uint64_t *id)
{
	const Pb__Peer *peer = mdm_remote_named(st, name);

	if (!*id && !peer)
		return ash_error_make(ASH_E_NOT_FOUND,
				      "there is no peer \"%s\"; see `ashlar peer list`", name);
	*id = *id ? *id : peer->id;
	return ash_error_ok();
}

/* A token is printable ASCII. Mail and editors add line breaks, byte order marks, or UTF-16. */
static void clean_token(ProtobufCBinaryData *token)
{
	size_t kept = 0;

	for (size_t i = 0; i < token->len; i++)
		if (token->data[i] > ' ' && token->data[i] <= '~')
			token->data[kept++] = token->data[i];
	token->len = kept;
}

struct ash_error admin_peer_resolve(struct mdm_service *svc, const Pb__Admin *r, Pb__Command *cmd)
{
	uint8_t secret[ASH_PEER_SECRET_BYTES];
	Pb__CmdPeer *c = cmd->peer;

	if (c->op == PB__PEER_OP__PEER_ADD) {
		clean_token(&c->token);
		return ash_error_ok();
	}
	if (c->op != PB__PEER_OP__PEER_TOKEN)
		return resolve_peer(svc->st, r->name, &c->peer);
	if (!svc->port->random_bytes)
		return ash_error_make(ASH_E_UNSUPPORTED, "this MDM cannot create secrets");
	svc->port->random_bytes(svc->port, secret, sizeof(secret));
	mdm_set_bytes(&c->token, secret, sizeof(secret));
	return ash_error_ok();
}

struct ash_error admin_peer_check(const struct svc_call *call, bool *ret_wait)
{
	Pb__PeerOp op = call->cmd->peer->op;

	if ((op != PB__PEER_OP__PEER_TOKEN && op != PB__PEER_OP__PEER_ADD) ||
	    replication_active(call->svc))
		return ash_error_ok();
	*ret_wait = replication_is_imminent(call->svc);
	return ash_error_make(ASH_E_STATE,
			      "no replication daemon is running in this cluster; start ashlar-sdr");
}

void admin_peer_applied(struct svc_call *call)
{
	const Pb__ReplicationIdentity *identity = mdm_replication(call->svc->st)->identity;
	char token[MDM_PEER_TOKEN_TEXT] = "", *addresses[SDR_DAEMONS_MAX];
	Pb__Peer self = PB__PEER__INIT;

	/* The receipt of an idempotency key does not store the secret. */
	if (call->cmd->peer->op == PB__PEER_OP__PEER_TOKEN && !call->cmd->peer->token.len) {
		struct ash_error err = ash_error_make(
			ASH_E_STATE, "an earlier attempt has created the token, which is shown "
				     "only once; create another");

		svc_call_error(call, &err);
		return;
	}
	if (call->cmd->peer->op == PB__PEER_OP__PEER_TOKEN && identity) {
		self.system = call->svc->st->system->uuid;
		self.key = identity->key;
		self.secret = call->cmd->peer->token;
		self.addresses = addresses;
		self.n_addresses = daemon_addresses(call->svc, addresses);
		mdm_peer_token_format(&self, token);
	}
	svc_admin_answer(call, token);
}

/* ---------------------------------------------------------------- groups */

static const Pb__GroupView *view_of(struct mdm_service *svc, const Pb__ReplicationGroup *g)
{
	const Pb__PeerReport *link = g ? replication_peer_report(svc, g->peer) : NULL;

	return link && link->view ? ASH_PB_FIND(link->view, groups, uid, g->uid) : NULL;
}

/* A claim is for the peer's group as it is now, and lapses when that changes. */
static struct ash_error resolve_claim(struct mdm_service *svc, Pb__CmdReplication *c)
{
	const Pb__ReplicationGroup *g = mdm_group(svc->st, c->group);
	const Pb__GroupView *view = view_of(svc, g);

	if (!view)
		return ash_error_make(ASH_E_STATE, "the peer is unreachable, or lacks the group");
	if (!replication_peer_report(svc, g->peer)->view->remote_control)
		return ash_error_make(
			ASH_E_STATE,
			"this replaces the volumes of peer \"%s\", which has not granted "
			"remote control; send the request to that cluster, or see "
			"`ashlar peer set --help`",
			mdm_group_peer_name(svc->st, g));
	c->peer_version = view->version;
	return ash_error_ok();
}

struct ash_error admin_replication_resolve(struct mdm_service *svc, const Pb__Admin *r,
					   Pb__Command *cmd)
{
	const Pb__ReplicationGroup *g = mdm_group_named(svc->st, r->name);
	Pb__CmdReplication *c = cmd->replication;
	struct ash_error err = ash_error_ok();

	c->request = svc->port->rand64(svc->port) | 1;
	if (c->op == OP(CREATE))
		err = resolve_peer(svc->st, c->peer_name, &c->peer);
	else if (!c->group && g)
		c->group = g->id;
	else if (!c->group)
		err = ash_error_make(
			ASH_E_NOT_FOUND,
			"there is no replication group \"%s\"; see `ashlar replication list`",
			r->name);
	if (c->op == OP(CLAIM) && !ash_failed(&err))
		err = resolve_claim(svc, c);
	for (size_t i = 0; i < c->n_members && i <= MDM_GROUP_MAX && !ash_failed(&err); i++)
		err = svc_resolve_name(svc, r, PB__KIND__KIND_VOLUME, c->members[i]->volume_name,
				       &c->members[i]->volume);
	return err;
}

static struct ash_error check_remote_pool(const Pb__PeerView *view, const char *pool, bool needed)
{
	size_t matches = 0;

	for (size_t i = 0; i < view->n_pools; i++)
		matches += !strcmp(view->pools[i], pool);
	if (matches == 1)
		return ash_error_ok();
	if (matches)
		return ash_error_invalid(
			"pool",
			"the peer has a storage pool \"%s\" in %zu protection domains; "
			"give one another name there, with `ashlar pool rename`",
			pool, matches);
	if (*pool)
		return ash_error_for("pool", ASH_E_NOT_FOUND,
				     "the peer has no storage pool \"%s\"; see `ashlar peer list`",
				     pool);
	if (needed && view->n_pools != 1)
		return ash_error_invalid("pool",
					 "the peer has %zu storage pools; name one with --pool",
					 view->n_pools);
	return ash_error_ok();
}

/* A cluster that has just returned learns of its peer's promotion within seconds. */
bool admin_replication_must_wait(const struct svc_call *call)
{
	const Pb__CmdReplication *c = call->cmd->replication;
	const Pb__ReplicationGroup *g = mdm_group(call->svc->st, c->group);

	return c->op == OP(FAILBACK) && g && ash_group_is_source(g) && !g->conflict && c->force;
}

/* What is wrong with the point that a promotion or a test has used; code 0 if nothing is known. */
static struct ash_error doubt_about_point(const struct mdm_state *st, const Pb__CmdReplication *c)
{
	const Pb__ReplicationGroup *g = mdm_group(st, c->group);
	const Pb__RecoveryPoint *point = NULL;

	if (g && (c->op == OP(PROMOTE) || c->op == OP(TEST) || c->op == OP(SNAPSHOT)))
		point = c->point ? ASH_PB_FIND(g, points, number, c->point) : ash_group_newest(g);
	if (!point || (!ash_point_is_damaged(point) && !ash_point_differs(point)))
		return ash_error_ok();
	return ash_error_make(ASH_E_STATE, "recovery point %llu %s; check the volumes before use",
			      (unsigned long long)point->number,
			      ash_point_is_damaged(point) ? "may have been damaged by a data loss"
							  : "may differ from the source");
}

/* The reply warns of a doubtful point, and names a volume that a promoted point lacked. */
void admin_replication_applied(struct svc_call *call)
{
	const struct mdm_state *st = call->svc->st;
	const Pb__Event *last = st->events_count ? st->events[st->events_count - 1] : NULL;
	bool released = call->cmd->replication->op == OP(PROMOTE) && last &&
			!strcmp(last->code, "REPLICATION_VOLUME_RELEASED");
	struct ash_error doubt = doubt_about_point(st, call->cmd->replication);
	char note[2 * ASH_ERROR_TEXT];

	if (call->cmd->replication->forward) {
		group_orders_hold(call);
		return;
	}
	snprintf(note, sizeof(note), "%s%s%s", doubt.message,
		 released && ash_failed(&doubt) ? "; " : "", released ? last->message : "");
	svc_admin_answer(call, note);
}

void admin_replica_resized(struct svc_call *call)
{
	const struct mdm_state *st = call->svc->st;
	const Pb__CmdVolumeSet *c = call->cmd->volume_set;
	const Pb__ReplicationGroup *g = c->size ? mdm_group_of_member(st, c->volume) : NULL;
	const Pb__ReplicationMember *m = g ? ASH_PB_FIND(g, members, volume, c->volume) : NULL;
	uint64_t source_size = m ? mdm_replica_source_size(st, g, m) : 0;
	char note[ASH_ERROR_TEXT] = "", size[24];

	if (source_size)
		snprintf(note, sizeof(note),
			 "it is a target of replication group \"%s\", and its source still has %s; "
			 "resize that on peer \"%s\" too",
			 g->name, ash_size_exact(source_size, size, sizeof(size)),
			 mdm_group_peer_name(st, g));
	svc_admin_answer(call, note);
}

/* Refuses what the peer is known to refuse, or what would leave the volumes unusable for long. */
struct ash_error admin_replication_check(const struct svc_call *call, bool *ret_wait)
{
	const Pb__CmdReplication *c = call->cmd->replication;
	const Pb__ReplicationGroup *g =
		c->op == OP(CREATE) ? NULL : mdm_group(call->svc->st, c->group);
	const Pb__PeerReport *link = replication_peer_report(call->svc, g ? g->peer : c->peer);
	const Pb__GroupView *view;
	struct ash_error err;

	if (c->forward && g)
		return group_orders_check(call->svc, g, ret_wait);
	if (c->op == OP(VERIFY) && g) {
		err = group_integrity_support(call->svc, g);
		*ret_wait = ash_failed(&err); /* the peer may have just been upgraded */
		return err;
	}
	if (c->op != OP(FAILOVER) || !g)
		return link && link->view
			       ? check_remote_pool(link->view, c->pool, !g && c->n_members)
			       : ash_error_ok();
	err = replication_obstacle(call->svc, g);
	view = view_of(call->svc, g);
	if (view && !view->paused)
		err = group_health_two_way(link, mdm_group_peer_name(call->svc->st, g),
					   ASH_PEER_UNHEARD_MS);
	if (!ash_failed(&err) || g->failover || g->conflict || !ash_group_is_source(g))
		return ash_error_ok();
	*ret_wait = true; /* the view may be a moment old */
	err.code = ASH_E_STATE;
	ash_error_wrap(&err, "a planned failover needs both clusters: ");
	return err;
}
