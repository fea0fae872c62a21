// SPDX-License-Identifier: MIT
/* Control connections: each daemon polls its peers' views, and answers their polls. */
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "sdr/shell/link.h"

#define POLL_MS 400
#define VIEW_TIMEOUT_MS 8000
#define IDLE_TIMEOUT_MS 30000
#define RECONNECT_MS 500
#define CONNECTIONS_MAX 32 /* from one peer */
#define POOLS_MAX 1024
#define ERROR_MAX 400

bool sdr_peer_has_key(const Pb__Peer *peer, const uint8_t key[ASH_KEY_BYTES])
{
	return peer->key.len == ASH_KEY_BYTES && !memcmp(peer->key.data, key, ASH_KEY_BYTES);
}

void sdr_peer_pace(struct sdr_task *task, uint32_t bytes)
{
	struct sdr_daemon *d = task->daemon;
	struct sdr_peer *record;
	uint64_t until_ns = 0;

	pthread_mutex_lock(&d->lock);
	record = sdr_peer_record(d, task->peer);
	if (record) {
		const Pb__Peer *peer = ASH_PB_FIND(d->state, peers, id, task->peer);

		until_ns = sdr_rate_take(&record->rate_clock_ns, ash_clock_ns(),
					 peer ? peer->bytes_per_s : 0, bytes);
	}
	pthread_mutex_unlock(&d->lock);
	sdr_task_sleep(task, until_ns);
}

struct ash_error sdr_peer_connect(struct sdr_link *link)
{
	struct sdr_daemon *d = link->task->daemon;
	Pb__Peer *peer = sdr_daemon_peer(d, link->task->peer);
	struct ash_error err = ash_error_make(ASH_E_STALE, "the peer was removed");
	char address[SDR_ADDRESS_BYTES] = "";
	const struct sdr_peer *record;

	pthread_mutex_lock(&d->lock);
	record = sdr_peer_record(d, link->task->peer);
	if (record)
		memcpy(address, record->address, sizeof(address));
	pthread_mutex_unlock(&d->lock);
	if (peer)
		err = sdr_link_connect(link, peer, address);
	ash_pb_free(peer);
	return err;
}

static struct ash_error note_contact(struct sdr_daemon *d, uint64_t id, char **addresses,
				     size_t count)
{
	Pb__Peer *peer = sdr_daemon_peer(d, id), seen = PB__PEER__INIT;
	bool news = peer && sdr_peer_has_news(peer, addresses, count);
	Pb__CmdSdr c = PB__CMD_SDR__INIT;

	ash_pb_free(peer);
	seen.id = id;
	seen.addresses = addresses;
	seen.n_addresses = count;
	c.op = PB__SDR_OP__SDR_PEER_SEEN;
	c.remote = &seen;
	return news ? sdr_daemon_command(d, &c) : ash_error_ok();
}

/* ---------------------------------------------------------------- polling */

/* The view goes on to the MDM and to terminals. */
static bool sanitize(Pb__PeerView *view)
{
	if (!view || view->n_groups > ASH_REPLICATION_GROUPS_MAX || view->n_pools > POOLS_MAX)
		return false;
	for (size_t i = 0; i < view->n_groups; i++)
		sdr_make_printable(view->groups[i]->error);
	for (size_t i = 0; i < view->n_pools; i++)
		sdr_make_printable(view->pools[i]);
	return true;
}

/* The caller holds the lock. A peer that has just become reachable counts as not yet heard. */
static void keep_view(struct sdr_peer *record, const Pb__PeerView *view)
{
	uint64_t now = ash_clock_ns();

	if (!record->view)
		record->polled_ns =
			MAX(record->polled_ns, now - MIN(now, ASH_PEER_UNHEARD_MS * SDR_MS));
	ash_pb_free(record->view);
	record->view = ash_pb_clone(view);
	record->view->unheard_ms = (now - record->polled_ns) / SDR_MS;
}

struct ash_error sdr_peer_update_view(struct sdr_task *task, Pb__PeerView *view)
{
	struct sdr_peer *record;

	if (!sanitize(view))
		return ash_error_make(ASH_E_INVALID, "the peer's answer is malformed");
	pthread_mutex_lock(&task->daemon->lock);
	record = sdr_peer_record(task->daemon, task->peer);
	if (record && record->view) {
		keep_view(record, view);
		record->updated_ns = ash_clock_ns();
	}
	pthread_mutex_unlock(&task->daemon->lock);
	return ash_error_ok();
}

static void record_view(struct sdr_task *task, const Pb__Peer *peer, const char *address,
			const Pb__PeerView *view, uint64_t asked_ns)
{
	struct sdr_peer *record;

	pthread_mutex_lock(&task->daemon->lock);
	record = sdr_peer_record(task->daemon, task->peer);
	if (record && !record->view)
		ash_log(ASH_LOG_NOTICE, "event=peer_connected peer=%s address=%s activation=%llu",
			peer->name, address, (unsigned long long)view->activation);
	if (record && asked_ns > record->updated_ns) {
		keep_view(record, view);
		record->err = ash_error_ok();
		record->rtt_us = (uint32_t)((ash_clock_ns() - asked_ns) / 1000);
		snprintf(record->address, sizeof(record->address), "%s", address);
	}
	pthread_mutex_unlock(&task->daemon->lock);
}

/* Transfers have no timeouts of their own that are as short, so they end with the control link. */
static void record_loss(struct sdr_task *task, const Pb__Peer *peer, const struct ash_error *err)
{
	struct sdr_daemon *d = task->daemon;
	struct sdr_peer *record;

	pthread_mutex_lock(&d->lock);
	record = sdr_peer_record(d, task->peer);
	if (record && record->view) {
		SDR_EACH_TASK(d, other)
		if (other->peer == task->peer &&
		    (other->kind == SDR_TASK_RECEIVE || other->kind == SDR_TASK_DIGEST))
			sdr_task_cancel(other);
		ash_pb_free(record->view);
		record->view = NULL;
	}
	if (record && !task->cancelled) {
		if (strcmp(record->err.message, err->message) != 0)
			ash_log(ASH_LOG_WARN, "event=peer_unreachable peer=%s why=\"%s\"",
				peer->name, err->message);
		record->err = *err;
	}
	pthread_mutex_unlock(&d->lock);
}

static bool is_listed(struct sdr_task *task, const char *address)
{
	Pb__Peer *peer = sdr_daemon_peer(task->daemon, task->peer);
	bool listed = peer && !peer->pinned;

	for (size_t i = 0; peer && i < peer->n_addresses; i++)
		listed |= !strcmp(peer->addresses[i], address);
	ash_pb_free(peer);
	return listed;
}

static Pb__LinkViewQuery *make_query(struct sdr_daemon *d, uint64_t peer)
{
	Pb__LinkViewQuery *query = ash_pb_clone(&(Pb__LinkViewQuery)PB__LINK_VIEW_QUERY__INIT);

	query->handovers = ash_xcalloc(ASH_REPLICATION_GROUPS_MAX, sizeof(*query->handovers));
	pthread_mutex_lock(&d->lock);
	for (size_t i = 0; sdr_daemon_is_current(d) && i < d->state->n_groups; i++) {
		Pb__GroupView own = sdr_group_view(d->state->groups[i], "");

		if (d->state->groups[i]->peer == peer && own.handover)
			query->handovers[query->n_handovers++] = ash_pb_clone(&own);
	}
	pthread_mutex_unlock(&d->lock);
	return query;
}

static struct ash_error poll_views(struct sdr_link *link, const Pb__Peer *peer, const char *address)
{
	Pb__LinkRequest request = PB__LINK_REQUEST__INIT;
	struct sdr_task *task = link->task;
	struct ash_error err;

	request.r_case = PB__LINK_REQUEST__R_VIEW;
	do {
		uint64_t asked_ns = ash_clock_ns();
		Pb__LinkReply *reply;

		sdr_link_set_timeout(link, VIEW_TIMEOUT_MS);
		request.view = make_query(task->daemon, peer->id);
		err = sdr_link_send(link, &request);
		ash_pb_free(request.view);
		reply = ash_failed(&err) ? NULL : sdr_link_reply(link, &err);
		if (reply && !sanitize(reply->view))
			err = ash_error_make(ASH_E_INVALID, "its answer is malformed");
		if (reply && !ash_failed(&err)) {
			record_view(task, peer, address, reply->view, asked_ns);
			note_contact(task->daemon, peer->id, reply->view->addresses,
				     reply->view->n_addresses);
		}
		ash_pb_free(reply);
		if (!ash_failed(&err) && !is_listed(task, address))
			err = ash_error_make(ASH_E_STATE,
					     "its addresses were changed; reconnecting");
	} while (!ash_failed(&err) && sdr_task_sleep(task, ash_clock_ns() + POLL_MS * SDR_MS));
	ash_error_wrap(&err, "%s: ", address);
	return err;
}

/* Returns when a connection has ended, or no address answers. */
static struct ash_error watch_once(struct sdr_task *task, const Pb__Peer *peer)
{
	struct ash_error best = ash_error_make(ASH_E_UNREACHABLE, "it has no address");
	bool connected = false;

	for (size_t i = 0; i < peer->n_addresses && !connected; i++) {
		struct sdr_link link;
		struct ash_error err;

		sdr_link_init(&link, task, -1);
		err = sdr_link_connect(&link, peer, peer->addresses[i]);
		connected = !ash_failed(&err);
		if (connected)
			err = poll_views(&link, peer, peer->addresses[i]);
		sdr_link_done(&link);
		if (!i || connected || err.code != ASH_E_UNREACHABLE)
			best = err;
	}
	if (best.code != ASH_E_UNREACHABLE)
		return best;
	return ash_error_make(best.code, "%.300s; check the network and its ashlar-sdr",
			      best.message);
}

void sdr_peer_watch(struct sdr_task *task)
{
	do {
		Pb__Peer *peer = sdr_daemon_peer(task->daemon, task->peer);
		struct ash_error err;

		if (!peer)
			return;
		err = watch_once(task, peer);
		record_loss(task, peer, &err);
		ash_pb_free(peer);
	} while (sdr_task_sleep(task, ash_clock_ns() + RECONNECT_MS * SDR_MS));
}

/* ---------------------------------------------------------------- answering */

/* Makes the task that of the peer with the link's key. Return: there is one, with room for it. */
static bool admit(struct sdr_link *link)
{
	struct sdr_task *task = link->task;
	struct sdr_daemon *d = task->daemon;
	size_t connections = 0;
	uint64_t id = 0;

	pthread_mutex_lock(&d->lock);
	for (size_t i = 0; d->state && i < d->state->n_peers; i++)
		if (sdr_peer_has_key(d->state->peers[i], link->remote.key))
			id = d->state->peers[i]->id;
	SDR_EACH_TASK(d, other)
	connections += other->kind == SDR_TASK_SERVE && other->peer == id;
	if (id && connections < CONNECTIONS_MAX) {
		task->kind = SDR_TASK_SERVE;
		task->peer = id;
		memcpy(task->key, link->remote.key, sizeof(task->key));
	}
	pthread_mutex_unlock(&d->lock);
	return task->peer != 0;
}

static struct ash_error pair(struct sdr_link *link, const Pb__Peer *claimed)
{
	Pb__CmdSdr c = PB__CMD_SDR__INIT;
	Pb__Peer remote = PB__PEER__INIT;

	remote.name = claimed->name;
	remote.system = claimed->system;
	remote.addresses = claimed->addresses;
	remote.n_addresses = claimed->n_addresses;
	remote.secret = claimed->secret;
	remote.key = (ProtobufCBinaryData){ASH_KEY_BYTES, link->remote.key};
	c.op = PB__SDR_OP__SDR_PAIR;
	c.remote = &remote;
	return sdr_daemon_command(link->task->daemon, &c);
}

static struct ash_error greet(struct sdr_link *link, const Pb__LinkRequest *request)
{
	const Pb__LinkHello *hello =
		request->r_case == PB__LINK_REQUEST__R_HELLO ? request->hello : NULL;
	struct ash_error err = ash_error_ok();

	if (!hello || !hello->self || hello->version < SDR_LINK_VERSION)
		return ash_error_make(ASH_E_UNSUPPORTED, "the protocol version is not supported");
	if (admit(link))
		return note_contact(link->task->daemon, link->task->peer, hello->self->addresses,
				    hello->self->n_addresses);
	if (hello->self->secret.len)
		err = pair(link, hello->self);
	if (ash_failed(&err) || admit(link))
		return err;
	return ash_error_make(ASH_E_DENIED, "it is not paired with this cluster; pair again with "
					    "`ashlar peer token`");
}

/* The peer learns nothing of the groups of other peers. NULL if the state may be outdated. */
static Pb__PeerView *make_view(struct sdr_daemon *d, uint64_t peer)
{
	Pb__PeerView head = PB__PEER_VIEW__INIT, *view;
	const Pb__Peer *asker;

	if (!sdr_daemon_is_current(d))
		return NULL;
	asker = ASH_PB_FIND(d->state, peers, id, peer);
	head.remote_control = asker && asker->remote_control;
	head.pools = d->info->pools;
	head.n_pools = MIN(d->info->n_pools, POOLS_MAX);
	head.addresses = d->info->addresses;
	head.n_addresses = d->info->n_addresses;
	head.activation = d->sdc;
	head.verification = d->info->verification;
	view = ash_pb_clone(&head);
	view->groups = ash_xcalloc(d->state->n_groups + 1, sizeof(*view->groups));
	for (size_t i = 0; i < d->state->n_groups; i++) {
		const Pb__ReplicationGroup *g = d->state->groups[i];
		struct ash_error err = sdr_group_error(d, g->uid);
		Pb__GroupView own = sdr_group_view(g, err.message);

		err.message[ERROR_MAX] = '\0';
		own.cause = ash_cause_stated(err.cause);
		for (size_t k = 0; k < d->info->n_unavailable_groups; k++)
			own.unavailable |= d->info->unavailable_groups[k] == g->id;
		if (g->peer == peer)
			view->groups[view->n_groups++] = ash_pb_clone(&own);
	}
	return view;
}

struct ash_error sdr_peer_answer_view(struct sdr_link *link, uint64_t result)
{
	struct sdr_daemon *d = link->task->daemon;
	Pb__LinkReply reply = PB__LINK_REPLY__INIT;
	struct ash_error err;

	pthread_mutex_lock(&d->lock);
	reply.view = make_view(d, link->task->peer);
	pthread_mutex_unlock(&d->lock);
	if (!reply.view)
		return ash_error_make(ASH_E_STATE, "its daemon cannot reach its MDM leader");
	reply.result = result;
	err = sdr_link_send(link, &reply);
	ash_pb_free(reply.view);
	return err;
}

/* The peer's next poll repeats the handovers, so one is taken at a time and failures are dropped.
 */
static void note_poll(struct sdr_task *task, const Pb__LinkViewQuery *query)
{
	struct sdr_daemon *d = task->daemon;
	struct sdr_step step = {SDR_IDLE};
	struct sdr_peer *record;

	pthread_mutex_lock(&d->lock);
	record = sdr_peer_record(d, task->peer);
	if (record)
		record->polled_ns = ash_clock_ns();
	for (size_t i = 0;
	     record && !record->view && i < query->n_handovers && step.action == SDR_IDLE; i++) {
		const Pb__ReplicationGroup *g =
			ASH_PB_FIND(d->state, groups, uid, query->handovers[i]->uid);

		if (g && g->peer == task->peer)
			step = sdr_plan_handover(g, query->handovers[i]);
	}
	pthread_mutex_unlock(&d->lock);
	if (step.action != SDR_IDLE)
		sdr_daemon_command(d, &step.command);
}

/* Return: the connection stays open. */
static bool serve_request(struct sdr_link *link)
{
	struct ash_error err;
	Pb__LinkRequest *request = sdr_link_request(link, &err);
	bool transfer = request && link->task->peer && request->r_case == PB__LINK_REQUEST__R_OFFER;

	if (!request)
		return false;
	if (transfer) {
		sdr_receive(link, request->offer);
	} else if (!link->task->peer) {
		err = greet(link, request);
		if (!ash_failed(&err))
			err = sdr_link_send(link, &(Pb__LinkReply)PB__LINK_REPLY__INIT);
	} else if (request->r_case == PB__LINK_REQUEST__R_VIEW) {
		note_poll(link->task, request->view);
		err = sdr_peer_answer_view(link, 0);
	} else if (request->r_case == PB__LINK_REQUEST__R_ANNOUNCEMENT) {
		err = sdr_accept_announcement(link, request->announcement);
	} else if (request->r_case == PB__LINK_REQUEST__R_ORDER) {
		err = sdr_accept_order(link, request->order);
	} else if (request->r_case == PB__LINK_REQUEST__R_COMPARISON) {
		err = sdr_serve_digests(link, request->comparison);
	} else {
		err = ash_error_make(ASH_E_UNSUPPORTED, "the request is unknown to its version");
	}
	ash_pb_free(request);
	if (ash_failed(&err))
		sdr_link_refuse(link, &err);
	return !transfer && !ash_failed(&err);
}

void sdr_peer_serve(struct sdr_task *task)
{
	struct sdr_link link;

	sdr_link_init(&link, task, task->fd);
	if (!sdr_link_accept(&link).code)
		while (serve_request(&link))
			sdr_link_set_timeout(&link, IDLE_TIMEOUT_MS);
	sdr_link_done(&link);
}
