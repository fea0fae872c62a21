// SPDX-License-Identifier: MIT
/* PeerMdm, and the tables of the replication objects, which the map does not contain. */
#include "common/base/clock.h"
#include "common/base/gate.h"
#include "gateway/scaleio/replication.h"

#define WAIT_NS 15000000000ULL
#define POLL_NS 100000000L

static bool has_reached_target(const Pb__GroupStatus *group, uint64_t key)
{
	for (size_t i = 0; i < group->n_points; i++) {
		const Pb__RecoveryPoint *point = group->points[i];

		for (size_t k = 0; point->number == group->point && k < point->n_volumes; k++)
			if (point->volumes[k]->key == key)
				return true;
	}
	return false;
}

/* A pair has no recovery point until its member is in one. */
static void add_pairs(struct gw_table *t, const Pb__GroupStatus *group)
{
	for (size_t i = 0; i < group->n_members; i++) {
		Pb__GroupStatus pair = *group;
		const Pb__ReplicationMember *m;
		struct gw_object *o;

		pair.members = group->members + i;
		pair.n_members = 1;
		pair.n_points = 0;
		if (group->members[i]->seeding ||
		    !has_reached_target(group, group->members[i]->key))
			pair.point = 0;
		o = gw_object_new(&pair);
		m = ((const Pb__GroupStatus *)o->pb)->members[0];
		o->id = m->volume;
		o->name = *m->label ? m->label : m->volume_name;
		gw_table_insert(t, o);
	}
}

/* A cached status could lack what the client has just created. */
bool api_replication_reload(struct gw_request *r)
{
	const Pb__ReplicationStatus *status;
	Pb__Reply *reply = NULL;
	struct ash_error err;

	if (api_has_feature(r, ASH_GATE_REPLICATION)) {
		reply = gw_link_query(r->gw->cache.link, "replication", 0, &err);
		if (!reply)
			return gw_fail_mdm(r, &err);
	}
	status = reply ? reply->query->replication : NULL;
	for (size_t i = GW_PEERS; i <= GW_PAIRS; i++) {
		gw_table_done(&r->derived[i]);
		r->derived[i] = gw_table_new(0);
	}
	for (size_t i = 0; status && i < status->n_peers; i++)
		gw_table_insert(&r->derived[GW_PEERS], gw_object_new(status->peers[i]));
	for (size_t i = 0; status && i < status->n_groups; i++) {
		struct gw_object *group = gw_object_new(status->groups[i]);

		group->id = status->groups[i]->uid;
		gw_table_insert(&r->derived[GW_GROUPS], group);
		add_pairs(&r->derived[GW_PAIRS], status->groups[i]);
	}
	ash_pb_free(reply);
	return true;
}

const struct gw_table *api_replication_table(struct gw_request *r, enum gw_derived which)
{
	return r->derived[which].objects || api_replication_reload(r) ? &r->derived[which] : NULL;
}

const struct gw_table *api_cached_pairs(struct gw_request *r)
{
	const Pb__ReplicationStatus *status = r->sample->status->replication;
	struct gw_table *t = &r->derived[GW_CACHED_PAIRS];

	if (t->objects)
		return t;
	*t = gw_table_new(0);
	for (size_t i = 0; status && i < status->n_groups; i++)
		add_pairs(t, status->groups[i]);
	return t;
}

const Pb__GroupStatus *api_group_await(struct api_call *c, uint64_t uid, api_group_goal *reached)
{
	uint64_t deadline_ns = ash_clock_ns() + WAIT_NS;

	c->object = NULL;
	while (api_replication_reload(c->r)) {
		const struct gw_object *o = gw_table_find(&c->r->derived[GW_GROUPS], uid);

		if (!o) {
			api_fail_not_found(c->r, &api_replication_group);
			break;
		}
		if (reached(c, o->pb) || ash_clock_ns() >= deadline_ns)
			return o->pb;
		nanosleep(&(struct timespec){.tv_nsec = POLL_NS}, NULL);
	}
	return NULL;
}

uint64_t api_peer_system(const Pb__PeerStatus *peer)
{
	uint64_t id = 0;

	for (size_t i = 0; i < sizeof(id) && i < peer->system.len; i++)
		id = id << 8 | peer->system.data[i];
	return id;
}

static const struct gw_table *peers(struct gw_request *r)
{
	return api_replication_table(r, GW_PEERS);
}

static void describe(struct gw_request *r, const void *pb, json_t *json)
{
	const Pb__PeerStatus *peer = pb;
	bool connected = gw_after(peer->state, "connected");
	json_t *ips = json_array();

	for (size_t i = 0; i < peer->n_addresses; i++)
		json_array_append_new(ips,
				      json_pack("{s:o}", "ip", api_address_ip(peer->addresses[i])));
	gw_set(json, "ipList", ips);
	gw_set_number(json, "port", peer->n_addresses ? api_address_port(peer->addresses[0]) : 0);
	gw_set_id(json, "systemId", gw_view_system(r->view)->id);
	gw_set_id(json, "peerSystemId", api_peer_system(peer));
	gw_set_text(json, "membershipState", connected ? "Joined" : "Decoupled");
	gw_set_text(json, "couplingRC", connected ? "SUCCESS" : "COMMUNICATION_ERROR");
	gw_set(json, "errorMessage", *peer->error ? gw_json_text(peer->error) : json_null());
}

static bool change(struct api_call *c)
{
	Pb__CmdPeer cmd = PB__CMD_PEER__INIT;

	cmd.op = api_has(c, "newName") ? PB__PEER_OP__PEER_SET : PB__PEER_OP__PEER_REMOVE;
	cmd.peer = c->object->id;
	cmd.name = api_text(c, "newName");
	return api_command(c, PB__COMMAND__C_PEER, &cmd);
}

static bool create(struct api_call *c)
{
	return gw_fail(c->r, 500, GW_E_UNSUPPORTED,
		       "Ashlar does not support adding a peer by its address; the clusters "
		       "authenticate each other with a token, see `ashlar peer add --help`");
}

static const struct api_action actions[] = {
	{"modifyPeerMdmName", change, API_NEW_NAME("newName")},
	{"removePeerMdm", change, NULL},
	{0},
};

const struct api_type api_peer = {
	.name = "PeerMdm",
	.noun = "peer system",
	.table = peers,
	.statistics = api_no_statistics,
	.not_found = GW_E_NOT_FOUND,
	.describe = describe,
	.create = {"create", create, NULL},
	.actions = actions,
};
