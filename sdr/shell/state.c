// SPDX-License-Identifier: MIT
/* The daemon's copy of the MDM's state, and the heartbeat that keeps it current. */
#include <string.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "sdr/core/slice.h"
#include "sdr/shell/daemon.h"

#define HEARTBEAT_TIMEOUT_MS 2000
#define COMMAND_TIMEOUT_MS 20000 /* the MDM gives up first, and says why */
#define LEASE_MS 5000		 /* as the MDM's: by then another daemon may be active */
#define SETTLED_MS 5000		 /* a transfer that runs so long has overcome the last error */

bool sdr_daemon_is_current(const struct sdr_daemon *d)
{
	return d->state && d->state->identity && ash_clock_ns() < d->info_ns + LEASE_MS * SDR_MS;
}

uint64_t sdr_daemon_unix_ms(const struct sdr_daemon *d)
{
	return d->info->unix_ms + (ash_clock_ns() - d->info_ns) / SDR_MS;
}

void sdr_make_printable(char *text)
{
	for (; *text; text++)
		if (*text < ' ' || *text > '~')
			*text = '?';
}

/* ---------------------------------------------------------------- records */

struct sdr_peer *sdr_peer_record(struct sdr_daemon *d, uint64_t id)
{
	for (size_t i = 0; id && i < ASH_PEERS_MAX; i++)
		if (d->peers[i].id == id)
			return &d->peers[i];
	return NULL;
}

struct sdr_group *sdr_group_record(struct sdr_daemon *d, uint64_t uid)
{
	for (size_t i = 0; uid && i < ASH_REPLICATION_GROUPS_MAX; i++)
		if (d->groups[i].uid == uid)
			return &d->groups[i];
	return NULL;
}

static void follow_peers(struct sdr_daemon *d, const Pb__Replication *state)
{
	struct sdr_peer *end = d->peers + ASH_PEERS_MAX, *slot = d->peers;

	for (struct sdr_peer *p = d->peers; p < end; p++) {
		if (ASH_PB_FIND(state, peers, id, p->id))
			continue;
		ash_pb_free(p->view);
		*p = (struct sdr_peer){0};
	}
	for (size_t i = 0; i < state->n_peers; i++) {
		while (slot < end && slot->id)
			slot++;
		if (slot < end && !sdr_peer_record(d, state->peers[i]->id))
			slot->id = state->peers[i]->id;
	}
}

/* A group whose role or settings have changed starts without its former errors. */
static void follow_groups(struct sdr_daemon *d, const Pb__Replication *state)
{
	struct sdr_group *end = d->groups + ASH_REPLICATION_GROUPS_MAX, *slot = d->groups;

	for (struct sdr_group *r = d->groups; r < end; r++) {
		const Pb__ReplicationGroup *g =
			r->uid ? ASH_PB_FIND(state, groups, uid, r->uid) : NULL;

		if (r->uid && (!g || g->role != r->role || g->version != r->version))
			*r = (struct sdr_group){0};
		if (g && !g->verification)
			r->slice = (struct sdr_slice_record){0};
	}
	for (size_t i = 0; i < state->n_groups; i++) {
		const Pb__ReplicationGroup *g = state->groups[i];

		while (slot < end && slot->uid)
			slot++;
		if (slot < end && !sdr_group_record(d, g->uid))
			*slot = (struct sdr_group){
				.uid = g->uid, .role = g->role, .version = g->version};
	}
}

void sdr_group_note(struct sdr_daemon *d, uint64_t uid, const struct ash_error *err)
{
	struct sdr_group *r;

	pthread_mutex_lock(&d->lock);
	r = sdr_group_record(d, uid);
	if (r && !ash_failed(err)) {
		*r = (struct sdr_group){
			.uid = uid, .role = r->role, .version = r->version, .slice = r->slice};
	} else if (r) {
		/* Once is no fault: the state moves on while a step is in flight. */
		bool shown = err->code != ASH_E_STALE || r->failures > 2;
		const Pb__ReplicationGroup *group = ASH_PB_FIND(d->state, groups, uid, uid);

		if (shown && group && strcmp(r->err.message, err->message) != 0)
			ash_log(ASH_LOG_WARN, "event=replication_failed group=%s why=\"%s\"",
				group->name, err->message);
		if (shown)
			r->err = *err;
		r->retry_ns = ash_clock_ns() + sdr_backoff_ms(r->failures++) * SDR_MS;
	}
	pthread_mutex_unlock(&d->lock);
}

bool sdr_daemon_may_compare(struct sdr_daemon *d, uint64_t uid)
{
	const Pb__ReplicationGroup *g = d->state ? ASH_PB_FIND(d->state, groups, uid, uid) : NULL;
	const struct sdr_peer *peer = g ? sdr_peer_record(d, g->peer) : NULL;

	return peer && sdr_slice_is_possible(g, peer->view);
}

struct ash_error sdr_group_error(struct sdr_daemon *d, uint64_t uid)
{
	const struct sdr_task *transfer = sdr_task_transfer(d, uid);
	const struct sdr_group *r = sdr_group_record(d, uid);
	uint64_t progress_ns = transfer ? transfer->progress_ns : 0, now = ash_clock_ns();

	if (transfer && now > progress_ns + SDR_IDLE_MS * SDR_MS)
		return ash_error_make(ASH_E_STATE,
				      "the transfer makes no progress; check the link, "
				      "and `ashlar status` on both clusters");
	if (!r || (transfer && progress_ns > transfer->started_ns + SETTLED_MS * SDR_MS))
		return ash_error_ok();
	return r->err;
}

/* ---------------------------------------------------------------- the heartbeat */

static void report_peers(struct sdr_daemon *d, Pb__SdrReport *report)
{
	report->peers = ash_xcalloc(ASH_PEERS_MAX, sizeof(*report->peers));
	for (struct sdr_peer *p = d->peers; p < d->peers + ASH_PEERS_MAX; p++) {
		Pb__PeerReport r = PB__PEER_REPORT__INIT;

		r.peer = p->id;
		r.view = p->view;
		r.error = p->err.message;
		r.rtt_us = p->rtt_us;
		if (p->id)
			report->peers[report->n_peers++] = ash_pb_clone(&r);
	}
}

/* A slice that fails at once may succeed at the next attempt. One that hangs is reported early. */
static const char *verify_error(struct sdr_daemon *d, const struct sdr_group *record)
{
	SDR_EACH_TASK(d, task)
	if (task->kind == SDR_TASK_COMPARE && task->uid == record->uid && !task->finished &&
	    ash_clock_ns() > task->progress_ns + SDR_IDLE_MS * SDR_MS)
		return "the comparison makes no progress; check the link, and `ashlar status` on "
		       "both clusters";
	return record->slice.failures > 2 || record->slice.hung ? record->slice.err.message : "";
}

static void report_groups(struct sdr_daemon *d, Pb__SdrReport *report)
{
	report->groups = ash_xcalloc(d->state->n_groups + 1, sizeof(*report->groups));
	for (size_t i = 0; i < d->state->n_groups; i++) {
		const Pb__ReplicationGroup *g = d->state->groups[i];
		const struct sdr_task *transfer = sdr_task_transfer(d, g->uid);
		struct ash_error err = sdr_group_error(d, g->uid);
		const struct sdr_group *record = sdr_group_record(d, g->uid);
		Pb__GroupReport r = PB__GROUP_REPORT__INIT;

		r.group = g->id;
		r.error = err.message;
		r.cause = ash_cause_stated(err.cause);
		r.refused_version = record ? record->refused_version : 0;
		r.queued = record && record->queued;
		if (record)
			r.verify_error = (char *)verify_error(d, record);
		if (transfer) {
			r.transferring = true;
			r.done_bytes = transfer->done_bytes;
			r.size_bytes = transfer->size_bytes;
			r.link_bytes = transfer->link_bytes;
		}
		report->groups[report->n_groups++] = ash_pb_clone(&r);
	}
}

static Pb__ReplicationIdentity *offer_identity(struct sdr_daemon *d)
{
	static const struct ash_identity subject = {.kind = ASH_ID_SDR, .name = "replication"};
	Pb__ReplicationIdentity id = PB__REPLICATION_IDENTITY__INIT;
	struct ash_credentials *c;

	if (!d->spare_identity)
		d->spare_identity = ash_credentials_self_signed(&subject);
	c = d->spare_identity;
	id.private_key = (ProtobufCBinaryData){c->own.private_key.bytes, c->own.private_key.data};
	id.certificate = (ProtobufCBinaryData){c->own.certificate.bytes, c->own.certificate.data};
	id.key = (ProtobufCBinaryData){ASH_KEY_BYTES, c->identity.key};
	return ash_pb_clone(&id);
}

static Pb__SdrReport *make_report(struct sdr_daemon *d)
{
	Pb__SdrReport head = PB__SDR_REPORT__INIT, *report;

	head.name = (char *)d->name;
	head.address = (char *)d->address;
	head.verification = head.backups = head.backup_logbook = true;
	head.guid = (ProtobufCBinaryData){sizeof(d->guid), d->guid};
	report = ash_pb_clone(&head);
	pthread_mutex_lock(&d->lock);
	if (d->state) {
		report->revision = d->state->revision;
		report_peers(d, report);
		report_groups(d, report);
		sdr_backups_report(d, report);
	} else {
		report->identity = offer_identity(d);
	}
	report->answers = d->answers;
	report->n_answers = d->answers_count;
	d->answers = NULL;
	d->answers_count = 0;
	pthread_mutex_unlock(&d->lock);
	return report;
}

/* A standby drops those that it has not started, so that none takes effect much later. */
static void take_orders(struct sdr_daemon *d, Pb__SdrReply *reply)
{
	while (!reply->active && d->orders_count)
		ash_pb_free(d->orders[--d->orders_count]);
	for (size_t i = 0; i < reply->n_orders; i++) {
		d->orders = ash_xrealloc(d->orders, (d->orders_count + 1) * sizeof(*d->orders));
		d->orders[d->orders_count++] = reply->orders[i];
	}
	reply->n_orders = 0;
}

static void take_reply(struct sdr_daemon *d, Pb__SdrReply *reply, uint64_t asked_ns)
{
	static const Pb__Replication none = PB__REPLICATION__INIT;

	pthread_mutex_lock(&d->lock);
	if (reply->state || !reply->active) {
		ash_pb_free(d->state);
		d->state = reply->state;
		reply->state = NULL;
		follow_peers(d, d->state ? d->state : &none);
		follow_groups(d, d->state ? d->state : &none);
	}
	if (reply->backups || !reply->active) {
		ash_pb_free(d->backups);
		d->backups = reply->backups;
		reply->backups = NULL;
	}
	take_orders(d, reply);
	ash_pb_free(d->info);
	d->info = ash_pb_clone(reply);
	d->info_ns = asked_ns;
	pthread_mutex_unlock(&d->lock);
	if (reply->active) { /* it may be in use now, and must not come back after a removal */
		ash_credentials_free(d->spare_identity);
		d->spare_identity = NULL;
	}
}

struct ash_error sdr_daemon_refresh(struct sdr_daemon *d)
{
	Pb__Request request = PB__REQUEST__INIT;
	struct ash_mgmt_outcome o;
	uint64_t asked_ns;

	pthread_mutex_lock(&d->refreshing);
	request.r_case = PB__REQUEST__R_SDR_REPORT;
	request.sdr_report = make_report(d);
	asked_ns = ash_clock_ns();
	o = ash_mgmt_thread_call(d->mdm, &request, HEARTBEAT_TIMEOUT_MS);
	if (o.reply && o.reply->r_case == PB__REPLY__R_SDR)
		take_reply(d, o.reply->sdr, asked_ns);
	else if (o.reply)
		o.err = ash_error_make(ASH_E_INTERNAL, "the MDM's reply is incomplete");
	if (ash_failed(&o.err) && strcmp(o.err.message, d->refresh_err.message) != 0)
		ash_log(ASH_LOG_WARN, "event=heartbeat_failed why=\"%s\"", o.err.message);
	d->refresh_err = o.err;
	pthread_mutex_unlock(&d->refreshing);
	ash_pb_free(request.sdr_report);
	ash_pb_free(o.reply);
	return o.err;
}

struct ash_error sdr_daemon_command_for_id(struct sdr_daemon *d, Pb__CmdSdr *command,
					   uint64_t *ret_id)
{
	Pb__Request request = PB__REQUEST__INIT;
	struct ash_mgmt_outcome o;

	command->sdc = d->sdc;
	request.r_case = PB__REQUEST__R_SDR;
	request.sdr = command;
	o = ash_mgmt_thread_call(d->mdm, &request, COMMAND_TIMEOUT_MS);
	if (o.reply && o.reply->r_case == PB__REPLY__R_ADMIN)
		*ret_id = o.reply->admin->id;
	ash_pb_free(o.reply);
	return ash_failed(&o.err) ? o.err : sdr_daemon_refresh(d);
}

struct ash_error sdr_daemon_command(struct sdr_daemon *d, Pb__CmdSdr *command)
{
	uint64_t id;

	return sdr_daemon_command_for_id(d, command, &id);
}

/* ---------------------------------------------------------------- copies for tasks */

Pb__SdrReply *sdr_daemon_info(struct sdr_daemon *d)
{
	Pb__SdrReply *info;

	pthread_mutex_lock(&d->lock);
	info = ash_pb_clone(d->info);
	info->unix_ms = sdr_daemon_unix_ms(d);
	pthread_mutex_unlock(&d->lock);
	return info;
}

Pb__ReplicationGroup *sdr_daemon_group(struct sdr_daemon *d, uint64_t uid)
{
	Pb__ReplicationGroup *g;

	pthread_mutex_lock(&d->lock);
	g = d->state ? ash_pb_clone(ASH_PB_FIND(d->state, groups, uid, uid)) : NULL;
	pthread_mutex_unlock(&d->lock);
	return g;
}

Pb__Peer *sdr_daemon_peer(struct sdr_daemon *d, uint64_t id)
{
	Pb__Peer *peer;

	pthread_mutex_lock(&d->lock);
	peer = d->state ? ash_pb_clone(ASH_PB_FIND(d->state, peers, id, id)) : NULL;
	pthread_mutex_unlock(&d->lock);
	return peer;
}
