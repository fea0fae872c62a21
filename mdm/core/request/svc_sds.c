/* SPDX-License-Identifier: MIT */
/* Requests of data servers, and the greeting of everybody. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/gate.h"
#include "mdm/core/control/rollback.h"
#include "mdm/core/service_int.h"

#define PROTOCOL_VERSION 1
#define SILENT_MS 400	      /* two heartbeats are missing */
#define REGISTER_WAIT_MS 2000 /* longer than it takes to be declared failed */

/* ---------------------------------------------------------------- hello */

static enum svc_role role_of(const char *role)
{
	if (!strcmp(role, "sds"))
		return SVC_SDS;
	return !strcmp(role, "sdc") ? SVC_SDC : SVC_CLI;
}

static struct ash_error check_hello(const struct mdm_state *st, const Pb__Hello *r)
{
	if (r->version_min > PROTOCOL_VERSION || r->version_max < PROTOCOL_VERSION)
		return ash_error_make(
			ASH_E_UNSUPPORTED,
			"this MDM supports control protocol version %d, the client %u to "
			"%u; update the older side",
			PROTOCOL_VERSION, r->version_min, r->version_max);
	if (r->system.len == 16 && st->system && !mdm_bytes_equal(&r->system, &st->system->uuid)) {
		static const uint8_t any[16];

		if (memcmp(r->system.data, any, 16))
			return ash_error_make(
				ASH_E_DENIED,
				"this MDM belongs to system \"%s\" and the client to "
				"another one; correct its list of MDMs, or restart it if "
				"its system was re-created",
				st->system->name);
	}
	return ash_error_ok();
}

void svc_hello(struct mdm_session *s, uint64_t id, const Pb__Hello *r)
{
	struct mdm_service *svc = s->svc;
	struct ash_error err = check_hello(svc->st, r);
	const Pb__MdmMember *self = mdm_find(svc->st, PB__KIND__KIND_MDM, svc->own_id);
	Pb__Reply reply = PB__REPLY__INIT;
	Pb__HelloReply hello = PB__HELLO_REPLY__INIT;

	if (ash_failed(&err)) {
		svc_reply_error(s, id, &err);
		return;
	}
	s->role = role_of(r->role);
	if (r->uuid.len == 16)
		memcpy(s->uuid, r->uuid.data, 16);
	if (r->session.len == 16)
		memcpy(s->process, r->session.data, 16);
	snprintf(s->name, sizeof(s->name), "%s", r->name);
	s->features = r->features;
	hello.version = PROTOCOL_VERSION;
	hello.features = ASH_GATE_SUPPORTED;
	if (svc->st->system)
		hello.system = svc->st->system->uuid;
	else if (svc->port->system)
		hello.system = (ProtobufCBinaryData){16, (uint8_t *)svc->port->system};
	/* While it only listens, others are to look for another one. */
	hello.leader = svc_serves(svc) && (!svc->recovery || s->role != SVC_CLI);
	hello.leader_address = svc->leader && (svc->recovery || !svc_serves(svc))
				       ? (char *)""
				       : svc->leader_address;
	svc_hello_addresses(svc, &hello);
	hello.mdm_name = self ? self->name : (char *)"";
	hello.state = (char *)(svc->outdated	  ? "outdated"
			       : svc->recovery	  ? "about to go on alone"
			       : svc->leader	  ? "leader"
			       : svc->tie_breaker ? "tie-breaker"
						  : "follower");
	reply.r_case = PB__REPLY__R_HELLO;
	reply.hello = &hello;
	svc_reply(s, id, &reply);
}

/* ---------------------------------------------------------------- registration */

static bool is_registered(struct mdm_session *s, uint64_t id)
{
	struct ash_error err;

	if (s->role == SVC_SDS && s->sds && mdm_sds(s->svc->st, s->sds))
		return true;
	/* STALE: a session that is not (or no more) registered, which says nothing of its devices.
	 */
	err = ash_error_make(ASH_E_STALE, "register as an SDS first");
	svc_reply_error(s, id, &err);
	return false;
}

static void refused_opening(struct mdm_service *svc, void *arg, int result,
			    const struct mdm_result *res)
{
	if (!result && ash_failed(&res->err))
		svc_trace(svc, ASH_LOG_WARN, "event=opening_refused why=\"%s\"", res->err.message);
}

static void fill_opened(struct mdm_session *s, const Pb__FoundDevice *f, Pb__CmdDeviceOpened *c)
{
	c->device = f->device;
	c->uuid = f->uuid;
	c->incarnation = f->incarnation;
	c->nonce = f->nonce;
	c->boot_id = f->boot_id;
	c->capacity = f->capacity;
	c->size = f->size;
	c->write_back = f->write_back;
	c->reactor = f->reactor;
	c->sds = s->sds;
	c->session.data = s->process;
	c->session.len = 16;
	c->label_map_version = f->map_version;
	c->path = f->path;
	c->prev_incarnation = f->prev_incarnation;
	c->prev_nonce = f->prev_nonce;
}

/* Devices that are open already when the SDS registers. */
static void found_open(struct mdm_session *s, const Pb__FoundDevice *f)
{
	struct mdm_service *svc = s->svc;
	const Pb__Device *dev = f->device ? mdm_device(svc->st, f->device)
					  : mdm_find_device_uuid(svc->st, &f->uuid);
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdDeviceOpened c = PB__CMD_DEVICE_OPENED__INIT;

	if (!f->open || !dev ||
	    (dev->state == PB__DEVICE_STATE__DEVICE_UP && dev->incarnation == f->incarnation &&
	     mdm_bytes_equal(&dev->nonce, &f->nonce)))
		return;
	if (rollback_check(s, f).code)
		return;
	fill_opened(s, f, &c);
	c.device = dev->id;
	cmd.c_case = PB__COMMAND__C_DEVICE_OPENED;
	cmd.device_opened = &c;
	svc_propose(svc, &cmd, refused_opening, NULL);
}

/* One that left the system since may be this very server, added again to another protection domain.
 * What it has of the map then is of no use there. */
static uint64_t map_at_hand(const struct mdm_state *st, uint64_t have)
{
	for (size_t i = st->removed_count; i > 0 && st->removed[i - 1]->version > have; i--)
		if (st->removed[i - 1]->kind == PB__KIND__KIND_SDS)
			return 0;
	return have;
}

static void heard(struct mdm_service *svc, struct svc_sds *known)
{
	known->heard_ns = svc_now(svc);
	known->heard = true;
	known->stalls = 0;
}

/* The answer brings what is new to it of the map. But after a power cut all come at once and need
 * the whole: then most have it pushed to them later, in their turn. */
static void answer_register(struct mdm_session *s, uint64_t id, const Pb__SdsRegister *r)
{
	struct mdm_service *svc = s->svc;
	uint64_t began = svc_now(svc);
	Pb__Reply reply = PB__REPLY__INIT;

	if (!r->map_version && svc->maps_ns >= SVC_MAPS_MS * SVC_MS) {
		svc_reply_ok(s, id);
		svc_follow(s, 0);
		return;
	}
	reply.r_case = PB__REPLY__R_MAP;
	reply.map = mdm_map_for(svc->st, MDM_FOR_SDS, s->sds, map_at_hand(svc->st, r->map_version));
	svc_reply(s, id, &reply);
	svc_follow(s, reply.map->version);
	pb__map__free_unpacked(reply.map, NULL);
	svc->maps_ns += svc_now(svc) - began;
}

static void register_over(struct mdm_session *s, uint64_t id, const Pb__SdsRegister *r,
			  uint64_t sds)
{
	struct mdm_service *svc = s->svc;
	struct svc_sds *known = svc_sds(svc, sds);

	s->sds = sds;
	memcpy(s->process, r->session.data, 16);
	heard(svc, known);
	known->version = 0;
	known->failing = false;
	links_forget(known);
	answer_register(s, id, r);
	for (size_t i = 0; i < r->n_devices; i++)
		found_open(s, r->devices[i]);
}

static void on_registered(struct mdm_service *svc, void *arg, int result,
			  const struct mdm_result *res)
{
	struct svc_call *call = arg;
	struct ash_error err;

	/* Also if nobody hears the answer: it is up from here on. */
	if (!result && !ash_failed(&res->err)) {
		struct svc_sds *known = svc_sds(svc, res->id);

		heard(svc, known);
		rollback_note_address(svc, mdm_sds(svc->st, res->id), known->address_before);
	}
	if (!svc_call_back(call))
		return;
	err = svc_outcome(svc, result, res);
	if (!ash_failed(&err) && call->session) {
		register_over(call->session, call->id, call->reg, res->id);
		call->session = NULL; /* has its answer */
	}
	svc_call_error(call, &err);
}

static void fill_register(const Pb__SdsRegister *r, Pb__CmdSdsRegister *c, Pb__Command *cmd)
{
	c->uuid = r->uuid;
	c->session = r->session;
	c->n_endpoints = r->n_endpoints;
	c->endpoints = r->endpoints;
	c->moves = true;
	cmd->c_case = PB__COMMAND__C_SDS_REGISTER;
	cmd->sds_register = c;
}

bool svc_is_silent(struct mdm_service *svc, uint64_t id)
{
	const struct svc_sds *known = svc_sds(svc, id);

	return !known->heard || svc_now(svc) - known->heard_ns >= SILENT_MS * SVC_MS;
}

bool svc_heard_since(struct mdm_service *svc, uint64_t id, uint64_t ns)
{
	return !svc_is_silent(svc, id) && svc_sds(svc, id)->heard_ns > ns;
}

/*
 * An SDS that was restarted leaves its in-sync sets when it registers. If others died with it (a
 * power cut), they would be made the only holders of what both have, and their disks may never
 * come back. So while another is silent it is found out first whether that one is dead too: then
 * they fail in one step. And a new leader waits for the process that is known, which may live: who
 * comes first may be a copy of it.
 */
static bool must_wait(struct mdm_service *svc, const Pb__SdsRegister *r)
{
	const Pb__Sds *self = mdm_find_sds_uuid(svc->st, &r->uuid);

	if (!self || !self->up || mdm_bytes_equal(&self->session, &r->session))
		return false;
	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		if (sds != self && sds->up && svc_is_silent(svc, sds->id))
			return true;
	return !svc_sds(svc, self->id)->heard;
}

/*
 * Whoever leads has all that was ever told to anybody. If not, it was put back to an older state,
 * or comes back from before a recovery: what it would decide rests on copies that may be old by
 * now. So it serves nobody from then on, and all look for another one.
 */
static bool is_outdated(struct mdm_service *svc, const Pb__SdsRegister *r)
{
	const struct mdm_state *st = svc->st;
	bool other =
		r->map_version == st->version && r->map_mark && st->mark && r->map_mark != st->mark;

	if ((r->map_version <= st->version && !other) || !mdm_find_sds_uuid(st, &r->uuid))
		return false;
	svc_outdated(svc, "SDSs know newer maps");
	return true;
}

/* It has run on while its MDMs were emptied and made another system. Its map says nothing of ours.
 */
static bool is_of_another(const struct mdm_state *st, const Pb__SdsRegister *r)
{
	static const uint8_t none[16];

	return r->system.len == 16 && memcmp(r->system.data, none, 16) && st->system &&
	       !mdm_bytes_equal(&r->system, &st->system->uuid);
}

/* Its process is connected, not as @asks, and was heard just now. */
static bool lives(struct mdm_service *svc, const Pb__Sds *sds, const struct mdm_session *asks)
{
	if (!sds->up || svc_is_silent(svc, sds->id))
		return false;
	ash_list_each(l, &svc->sessions) {
		const struct mdm_session *s = ash_container_of(l, struct mdm_session, node);

		if (s != asks && s->role == SVC_SDS && s->sds == sds->id &&
		    !memcmp(s->process, sds->session.data, 16))
			return true;
	}
	return false;
}

/*
 * Somebody copied a server, with the UUID in its state directory. Each of the two would end what
 * the other has, several times a second. One that was there beside the first for a while is not
 * taken for it later either, when the first is restarted.
 */
static bool is_twin(const struct mdm_session *s, const Pb__SdsRegister *r)
{
	struct mdm_service *svc = s->svc;
	const Pb__Sds *sds = mdm_find_sds_uuid(svc->st, &r->uuid);
	struct svc_sds *known;
	bool again;

	if (!sds || r->session.len != 16 || mdm_bytes_equal(&sds->session, &r->session))
		return false;
	if (rollback_displaces(svc, sds, r))
		return false;
	known = svc_sds(svc, sds->id);
	again = !memcmp(known->twin, r->session.data, 16);
	if (!lives(svc, sds, s))
		return again && known->heard_ns > known->twin_ns + SILENT_MS * SVC_MS;
	if (!again) {
		memcpy(known->twin, r->session.data, 16);
		known->twin_ns = svc_now(svc);
	}
	return true;
}

static void propose_register(struct svc_call *call)
{
	const Pb__Sds *sds = mdm_find_sds_uuid(call->svc->st, &call->reg->uuid);
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdSdsRegister c = PB__CMD_SDS_REGISTER__INIT;

	if (!call->session) {
		/* It hung up while it waited, and may be a process that is no more. */
		struct ash_error ok = ash_error_ok();

		svc_call_error(call, &ok);
		return;
	}
	if (is_twin(call->session, call->reg)) {
		struct ash_error err = ash_error_make(
			ASH_E_IN_USE,
			"SDS \"%s\" runs elsewhere with the same UUID, at %s; if that host is a "
			"clone, stop it and restart this SDS; if this host is the clone, remove the "
			"file \"uuid\" from its state directory and start it again",
			sds->name, sds->control_address);

		svc_call_error(call, &err);
		return;
	}
	if (sds) {
		struct svc_sds *known = svc_sds(call->svc, sds->id);

		snprintf(known->address_before, sizeof(known->address_before), "%s",
			 sds->control_address);
	}
	call->poll = NULL;
	call->give_up = NULL;
	fill_register(call->reg, &c, &cmd);
	svc_call_propose(call, &cmd, on_registered);
}

static void poll_register(struct svc_call *call)
{
	if (!must_wait(call->svc, call->reg))
		propose_register(call);
}

void svc_sds_register(struct mdm_session *s, uint64_t id, const Pb__SdsRegister *r)
{
	struct mdm_service *svc = s->svc;
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdSdsRegister c = PB__CMD_SDS_REGISTER__INIT;
	struct svc_call *call;
	struct ash_error err;
	uint64_t sds;

	fill_register(r, &c, &cmd);
	s->role = SVC_SDS;
	if (is_of_another(svc->st, r))
		err = ash_error_make(ASH_E_DENIED,
				     "this SDS still knows another system; restart it");
	else
		err = is_outdated(svc, r) ? svc_not_leader(svc) : mdm_check(svc->st, &cmd);
	if (ash_failed(&err)) {
		svc_reply_error(s, id, &err);
		return;
	}
	if (mdm_sds_is_registered(svc->st, &c, &sds)) {
		register_over(s, id, r, sds);
		return;
	}
	call = svc_call_new(s, id);
	call->reg = mdm_pb_clone(r);
	call->deadline_ns = svc_now(svc) + REGISTER_WAIT_MS * SVC_MS;
	call->poll = poll_register;
	call->give_up = propose_register;
	poll_register(call);
}

/* ---------------------------------------------------------------- heartbeats */

static void take_nodes(struct svc_dev *dev, const Pb__DeviceStats *from)
{
	/* The slow report has all nodes; without any a device in use sent the short one. */
	if (!from->n_nodes && from->used)
		return;
	free(dev->nodes);
	free(dev->extents);
	dev->node_count = from->n_nodes;
	dev->nodes = ash_xcalloc(from->n_nodes, sizeof(*dev->nodes));
	dev->extents = ash_xcalloc(from->n_nodes, sizeof(*dev->extents));
	for (size_t i = 0; i < from->n_nodes; i++) {
		dev->nodes[i] = from->nodes[i]->node;
		dev->extents[i] = from->nodes[i]->extents;
	}
}

/* The counters begin anew with each process. */
static uint64_t grown(uint64_t from, uint64_t to)
{
	return to >= from ? to - from : to;
}

static void take_moved(struct mdm_service *svc, uint64_t pool, const Pb__DeviceStats *old,
		       const Pb__DeviceStats *now)
{
	struct svc_pool *p = svc_pool(svc, pool);

	progress_moved(svc, &p->work[SVC_REBUILD], grown(old->rebuild_bytes, now->rebuild_bytes));
	progress_moved(svc, &p->work[SVC_REBALANCE],
		       grown(old->rebalance_bytes, now->rebalance_bytes));
}

static void take_groups(uint32_t **list, size_t *count, const uint32_t *from, size_t n)
{
	free(*list);
	*list = n ? ash_xcalloc(n, sizeof(**list)) : NULL;
	*count = n;
	if (n)
		memcpy(*list, from, n * sizeof(**list));
}

static void take_damaged(struct mdm_service *svc, struct svc_dev *dev, const Pb__DeviceStats *from)
{
	take_groups(&dev->damaged, &dev->damaged_count, from->damaged, from->n_damaged);
	take_groups(&dev->worn, &dev->worn_count, from->worn, from->n_worn);
	if (from->n_worn)
		worn_told(svc);
}

static void take_stats(struct mdm_service *svc, const Pb__Heartbeat *r, uint64_t sds)
{
	struct svc_sds *known = svc_sds(svc, sds);

	for (size_t i = 0; i < r->n_devices; i++) {
		const Pb__DeviceStats *from = r->devices[i];
		const Pb__Device *dev = mdm_device(svc->st, from->device);
		struct svc_dev *d;

		if (!dev || dev->sds != sds)
			continue;
		d = svc_dev(svc, dev->id);
		rollback_heard(svc, dev, from);
		take_nodes(d, from);
		take_damaged(svc, d, from);
		if (d->reported)
			take_moved(svc, dev->pool, &d->stats, from);
		if (d->reported && grown(d->stats.refused, from->refused))
			svc_pool(svc, dev->pool)->refused_ns = svc_now(svc);
		d->reported = true;
		d->stats = *from;
		d->stats.n_nodes = 0;
		d->stats.nodes = NULL;
		d->stats.n_damaged = 0;
		d->stats.damaged = NULL;
		d->stats.n_worn = 0;
		d->stats.worn = NULL;
	}
	for (size_t i = 0; i < known->resyncs; i++)
		mdm_pb_free(known->resync[i]);
	known->resyncs = r->n_resync < MDM_PG_MAX ? r->n_resync : MDM_PG_MAX;
	known->resync = ash_xrealloc(known->resync, (known->resyncs + 1) * sizeof(*known->resync));
	for (size_t i = 0; i < known->resyncs; i++)
		known->resync[i] = mdm_pb_clone(r->resync[i]);
	known->worst_turn_ms = r->worst_turn_ms;
	slow_sds_heartbeat(svc, sds, r);
	links_take(svc, known, r);
}

static void take_beat(struct mdm_service *svc, const Pb__Heartbeat *r, uint64_t sds)
{
	struct svc_sds *known = svc_sds(svc, sds);

	heard(svc, known);
	known->version = r->map_version;
	take_stats(svc, r, sds);
}

/* A list may get lost, or come before the device is known to be there, and the next is far off. */
static bool lacks_nodes(const struct mdm_service *svc, const Pb__Heartbeat *r)
{
	for (size_t i = 0; i < r->n_devices; i++) {
		const struct svc_dev *dev = ash_htab_get(&svc->devs, r->devices[i]->device);

		if (dev && dev->stats.used && !dev->node_count)
			return true;
	}
	return false;
}

/* Answered at once, whatever waits for the log. */
void svc_heartbeat(struct mdm_session *s, uint64_t id, const Pb__Heartbeat *r)
{
	struct mdm_service *svc = s->svc;
	const Pb__Sds *sds = mdm_sds(svc->st, r->sds ? r->sds : s->sds);
	Pb__Reply reply = PB__REPLY__INIT;
	Pb__HeartbeatReply hb = PB__HEARTBEAT_REPLY__INIT;

	hb.map_version = svc->st->version;
	/* A process that was replaced, or declared failed, has to register again. */
	hb.registered = sds && sds->up && mdm_bytes_equal(&sds->session, &r->session);
	if (hb.registered) {
		take_beat(svc, r, sds->id);
		mdm_iostat_take(svc, sds->id, r->io);
		hb.count_clients = links_ask_clients(svc, sds->id);
		hb.list_nodes = lacks_nodes(svc, r);
	}
	reply.r_case = PB__REPLY__R_HEARTBEAT;
	reply.heartbeat = &hb;
	svc_reply(s, id, &reply);
	if (hb.registered)
		svc_calls_hear(svc);
}

/* ---------------------------------------------------------------- devices */

static void check_and_propose(struct mdm_session *s, uint64_t id, Pb__Command *cmd)
{
	struct ash_error err = mdm_check(s->svc->st, cmd);

	if (ash_failed(&err))
		svc_reply_error(s, id, &err);
	else
		svc_call_propose(svc_call_new(s, id), cmd, svc_call_done);
}

static bool refuse_rollback(struct mdm_session *s, uint64_t id, const Pb__FoundDevice *found)
{
	struct ash_error err = rollback_check(s, found);

	if (ash_failed(&err))
		svc_reply_error(s, id, &err);
	return ash_failed(&err);
}

void svc_device_check(struct mdm_session *s, uint64_t id, const Pb__FoundDevice *found)
{
	if (is_registered(s, id) && !refuse_rollback(s, id, found))
		svc_reply_ok(s, id);
}

void svc_device_opened(struct mdm_session *s, uint64_t id, const Pb__DeviceOpened *r)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdDeviceOpened c = PB__CMD_DEVICE_OPENED__INIT;

	if (!is_registered(s, id) || (r->device && refuse_rollback(s, id, r->device)))
		return;
	if (r->device)
		fill_opened(s, r->device, &c);
	cmd.c_case = PB__COMMAND__C_DEVICE_OPENED;
	cmd.device_opened = &c;
	check_and_propose(s, id, &cmd);
}

void svc_device_failed(struct mdm_session *s, uint64_t id, const Pb__DeviceFailed *r)
{
	const Pb__Device *dev = mdm_device(s->svc->st, r->device);
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdDeviceFailed c = PB__CMD_DEVICE_FAILED__INIT;
	struct ash_error err;

	if (!is_registered(s, id))
		return;
	if (dev && dev->sds != s->sds) {
		err = ash_error_make(ASH_E_DENIED, "device \"%s\" belongs to another SDS",
				     dev->name);
		svc_reply_error(s, id, &err);
		return;
	}
	c.device = r->device;
	c.incarnation = r->incarnation;
	c.reason = r->reason;
	cmd.c_case = PB__COMMAND__C_DEVICE_FAILED;
	cmd.device_failed = &c;
	check_and_propose(s, id, &cmd);
}

/* ---------------------------------------------------------------- placement groups */

static const char *may_report(struct mdm_session *s, const Pb__PgChange *c)
{
	const struct mdm_rows *rows = mdm_rows(s->svc->st, c->pool);
	const struct mdm_row *row;
	const Pb__Device *dev;
	bool member = false, primary = false, own;

	if (c->action != PB__PG_ACTION__PG_DROP && c->action != PB__PG_ACTION__PG_JOIN &&
	    c->action != PB__PG_ACTION__PG_BUMP && c->action != PB__PG_ACTION__PG_HANDED &&
	    c->action != PB__PG_ACTION__PG_NO_ROOM)
		return "an SDS does not decide this";
	if (!rows || c->pg >= rows->pg_count)
		return NULL; /* apply says it */
	row = &rows->row[c->pg];
	for (unsigned i = 0; i < row->replicas; i++) {
		dev = mdm_device(s->svc->st, row->replica[i].device);
		if (dev->sds == s->sds) {
			member = true;
			primary |= row->primary == i + 1;
		}
	}
	dev = mdm_device(s->svc->st, c->device);
	own = dev && dev->sds == s->sds;
	if (c->action == PB__PG_ACTION__PG_DROP)
		return primary || (member && own)
			       ? NULL
			       : "only the primary may report a replica as unresponsive";
	if (c->action == PB__PG_ACTION__PG_BUMP)
		return member ? NULL : "only a member may raise the generation";
	return primary ? NULL : "only the primary may say so";
}

/*
 * Whose copy leaves when a primary says that another does not answer. If it is the primary that the
 * others do not reach, its own does: they can go on with two copies, and it cannot.
 */
static void judge(struct mdm_session *s, Pb__PgChange *c)
{
	const struct mdm_state *st = s->svc->st;
	const struct mdm_rows *rows = mdm_rows(st, c->pool);
	const struct mdm_replica *own;
	const struct mdm_row *row;
	int at;

	if (!rows || c->pg >= rows->pg_count)
		return;
	row = &rows->row[c->pg];
	at = mdm_row_find(row, c->device);
	if (at < 0 || row->replica[at].state != ASH_REPLICA_IN_SYNC || !row->primary ||
	    row->primary == at + 1 || !mdm_device_usable(st, mdm_device(st, c->device)) ||
	    !links_blame(s->svc, s->sds, mdm_device(st, c->device)->sds))
		return;
	own = &row->replica[row->primary - 1];
	c->device = own->device;
	c->incarnation = own->incarnation;
	mdm_set_string(&c->reason, "its SDS is partitioned from its peers");
}

static void answer_pgs(struct svc_call *call)
{
	Pb__Reply reply = PB__REPLY__INIT;
	Pb__PgReportReply pg = PB__PG_REPORT_REPLY__INIT;

	pg.n_answers = call->answers_count;
	pg.answers = call->answers;
	reply.r_case = PB__REPLY__R_PG_REPORT;
	reply.pg_report = &pg;
	svc_call_reply(call, &reply);
}

/* Copies that were dropped stay out for a while, once per report and device; what had no room is
 * not tried again in the same place. */
static void note_troubles(struct mdm_service *svc, const struct svc_call *call,
			  const struct mdm_result *res)
{
	const Pb__CmdPgBatch *batch = call->cmd->pg_batch;
	uint64_t last = 0;

	for (size_t i = 0; i < batch->n_changes; i++) {
		const Pb__PgChange *c = batch->changes[i];

		if (c->action == PB__PG_ACTION__PG_NO_ROOM && res->answers[i]->applied)
			room_refused(svc, c);
		if (c->action != PB__PG_ACTION__PG_DROP || !res->answers[i]->applied ||
		    c->device == last)
			continue;
		last = c->device;
		ctl_accused(svc, c->device);
	}
}

static void on_pgs(struct mdm_service *svc, void *arg, int result, const struct mdm_result *res)
{
	struct svc_call *call = arg;
	size_t next = 0;

	if (!svc_call_passed(call, result, res))
		return;
	note_troubles(svc, call, res);
	/* Those refused here have an answer already; the rest are in order. */
	for (size_t i = 0; i < call->answers_count && next < res->answers_count; i++)
		if (!call->answers[i])
			call->answers[i] = mdm_pb_clone(res->answers[next++]);
	answer_pgs(call);
}

static Pb__PgAnswer *refuse_change(const struct mdm_state *st, const Pb__PgChange *c,
				   const char *why)
{
	const struct mdm_rows *rows = mdm_rows(st, c->pool);
	Pb__PgAnswer *a = ash_xcalloc(1, sizeof(*a));

	pb__pg_answer__init(a);
	a->action = c->action;
	mdm_set_string(&a->why, why);
	if (rows && c->pg < rows->pg_count)
		a->row = mdm_row_pb(rows, c->pg);
	return a;
}

void svc_pg_report(struct mdm_session *s, uint64_t id, const Pb__PgReport *r)
{
	struct mdm_service *svc = s->svc;
	struct svc_call *call;
	struct ash_error err;
	Pb__CmdPgBatch *batch;

	if (!is_registered(s, id))
		return;
	if (r->n_changes > MDM_PG_MAX) {
		err = ash_error_make(ASH_E_INVALID, "%zu changes in one report; the limit is %d",
				     r->n_changes, MDM_PG_MAX);
		svc_reply_error(s, id, &err);
		return;
	}
	call = svc_call_new(s, id);
	call->answers_count = r->n_changes;
	call->answers = ash_xcalloc(r->n_changes, sizeof(*call->answers));
	call->cmd = ash_xcalloc(1, sizeof(*call->cmd));
	pb__command__init(call->cmd);
	call->cmd->c_case = PB__COMMAND__C_PG_BATCH;
	call->cmd->pg_batch = batch = ash_xcalloc(1, sizeof(*batch));
	pb__cmd_pg_batch__init(batch);
	batch->changes = ash_xcalloc(r->n_changes, sizeof(*batch->changes));
	links_refresh(svc);
	for (size_t i = 0; i < r->n_changes; i++) {
		const char *why = may_report(s, r->changes[i]);

		if (why)
			call->answers[i] = refuse_change(svc->st, r->changes[i], why);
		else
			batch->changes[batch->n_changes++] = mdm_pb_clone(r->changes[i]);
		if (!why && r->changes[i]->action == PB__PG_ACTION__PG_DROP)
			judge(s, batch->changes[batch->n_changes - 1]);
	}
	if (batch->n_changes)
		svc_call_propose(call, call->cmd, on_pgs);
	else
		answer_pgs(call);
}

/* ---------------------------------------------------------------- fences and tombstones */

static void on_confirmed(struct mdm_service *svc, void *arg, int result,
			 const struct mdm_result *res)
{
	struct svc_call *call = arg;
	struct ash_error err;

	if (!svc_call_back(call))
		return;
	err = svc_outcome(svc, result, res);
	if (err.code == ASH_E_STALE)
		err = ash_error_ok(); /* over already */
	if (ash_failed(&err) || !call->flying)
		svc_call_error(call, &err);
}

static bool listed(const uint64_t *ids, size_t count, uint64_t id)
{
	for (size_t i = 0; i < count; i++)
		if (ids[i] == id)
			return true;
	return false;
}

/* Servers repeat what they have confirmed until their map says so. It is in the log once. */
static bool waits_for_sds(const struct mdm_state *st, uint64_t fence, uint64_t sds)
{
	const Pb__Fence *f = mdm_fence(st, fence);

	return f && listed(f->pending_sds, f->n_pending_sds, sds);
}

static bool waits_for_device(const struct mdm_state *st, uint64_t node, uint64_t device)
{
	const Pb__Tombstone *t = mdm_tombstone(st, node);

	return t && listed(t->pending_devices, t->n_pending_devices, device);
}

void svc_confirm(struct mdm_session *s, uint64_t id, const Pb__Confirm *r)
{
	struct svc_call *call;
	struct ash_error ok = ash_error_ok();

	if (!is_registered(s, id))
		return;
	call = svc_call_new(s, id);
	call->flying++; /* not answered before all are proposed */
	if (waits_for_sds(s->svc->st, r->fence, s->sds)) {
		Pb__Command cmd = PB__COMMAND__INIT;
		Pb__CmdFenceDone c = PB__CMD_FENCE_DONE__INIT;

		c.fence = r->fence;
		c.sds = s->sds;
		cmd.c_case = PB__COMMAND__C_FENCE_DONE;
		cmd.fence_done = &c;
		svc_call_propose(call, &cmd, on_confirmed);
	}
	for (size_t i = 0; i < r->n_devices; i++) {
		const Pb__Device *dev = mdm_device(s->svc->st, r->devices[i]);
		Pb__Command cmd = PB__COMMAND__INIT;
		Pb__CmdTombstoneDone c = PB__CMD_TOMBSTONE_DONE__INIT;

		if (!dev || dev->sds != s->sds || !waits_for_device(s->svc->st, r->node, dev->id))
			continue;
		c.node = r->node;
		c.device = dev->id;
		cmd.c_case = PB__COMMAND__C_TOMBSTONE_DONE;
		cmd.tombstone_done = &c;
		svc_call_propose(call, &cmd, on_confirmed);
	}
	if (svc_call_back(call) && !call->flying)
		svc_call_error(call, &ok);
}
