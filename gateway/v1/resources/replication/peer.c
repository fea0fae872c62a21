// SPDX-License-Identifier: MIT
/* Peer clusters, and the daemons that replicate to them. */
#include <string.h>

#include "common/base/clean.h"
#include "gateway/v1/resources/replication/replication.h"

/* The cached status could lack what another gateway has just created. */
bool v1_load_replication(struct v1_call *c, struct gw_table *table,
			 void (*insert)(struct gw_table *table,
					const Pb__ReplicationStatus *status))
{
	struct ash_error err;
	Pb__Reply *reply;

	if (!(v1_features(c) & ASH_GATE_REPLICATION))
		return true;
	if (c->from_sample) {
		if (c->r->sample->status->replication)
			insert(table, c->r->sample->status->replication);
		return true;
	}
	reply = gw_link_query(c->r->gw->cache.link, "replication", 0, &err);
	if (!reply)
		return gw_fail_mdm(c->r, &err);
	if (reply->query->replication)
		insert(table, reply->query->replication);
	ash_pb_free(reply);
	return true;
}

static void insert_peers(struct gw_table *table, const Pb__ReplicationStatus *status)
{
	for (size_t i = 0; i < status->n_peers; i++)
		v1_insert(table, status->peers[i]->id, status->peers[i]);
}

static bool load_peers(struct v1_call *c, struct gw_table *table)
{
	return v1_load_replication(c, table, insert_peers);
}

/* ---------------------------------------------------------------- pairing */

static bool is_pairing(const struct gw_object *o)
{
	return !strcmp(((const Pb__PeerStatus *)o->pb)->state, "pairing");
}

/* The daemon keeps trying, even with a token that the peer has refused. */
static bool poll_pairing(struct v1_call *c, uint64_t id, uint64_t goal, struct v1_progress *p)
{
	const struct gw_table *peers = v1_objects(c, &v1_peer);
	const struct gw_object *o = peers ? gw_table_find(peers, id) : NULL;
	const char *detail = o ? ((const Pb__PeerStatus *)o->pb)->error : "the peer was removed";

	p->state = !o ? V1_FAILED : is_pairing(o) ? V1_RUNNING : V1_SUCCEEDED;
	if (p->state != V1_SUCCEEDED)
		snprintf(p->detail, sizeof(p->detail), "%s", *detail ? detail : "no answer yet");
	return peers;
}

static bool list_pairings(struct v1_call *c)
{
	const struct gw_table *peers = v1_objects(c, &v1_peer);

	if (!peers)
		return false;
	GW_EACH_IN(peers, o)
		if (is_pairing(o) && !v1_list_operation(c, &v1_pairing, o->id, 0))
			return false;
	return true;
}

const struct v1_operation v1_pairing = {"pairing", "peer", poll_pairing, list_pairings};

static bool add_token(struct v1_call *c, Pb__Request *req)
{
	char *token = ash_xstrdup(v1_text(c, "token"));

	req->admin->command->peer->token = (ProtobufCBinaryData){strlen(token), (uint8_t *)token};
	return true;
}

static bool name_pairing(struct v1_call *c)
{
	return v1_started(c, &v1_pairing, c->created, 0);
}

static bool show_token(struct v1_call *c)
{
	json_object_del(c->result, "note");
	gw_set_text(c->result, "token", c->reply->admin->note);
	return true;
}

/* clang-format off */
static const struct v1_action actions[] = {
	{"create-token", "Create a token with which another cluster can pair with this one",
	 ASH_ATTRS({"name", ASH_ATTR_NAME, "What to call that cluster; by default its system name",
		    .input = "peer.name"}),
	 "peer.op=PEER_TOKEN", ASH_GATE_REPLICATION, .collection = true, .finish = show_token,
	 .result = ASH_ATTRS({"token", ASH_ATTR_TEXT, "A secret that works once, within 24 hours"}),
	 .id = "createPeerToken"},
	{0},
};

const struct v1_resource v1_peer = {
	V1_VIEW(ash_peer_view),
	.load = load_peers,
	.create = V1_ACTION(.help = "Pair with the cluster that made a token",
			    .request = "peer.op=PEER_ADD", .feature = ASH_GATE_REPLICATION,
			    .prepare = add_token, .finish = name_pairing),
	.patch = V1_ACTION(.help = "Change a peer", .request = "peer.op=PEER_SET peer.peer=$id"),
	.remove = V1_ACTION(.help = "Remove a peer that has no replication groups",
			    .request = "peer.op=PEER_REMOVE peer.peer=$id"),
	.actions = actions,
};
/* clang-format on */

/* ---------------------------------------------------------------- daemons */

static void insert_daemons(struct gw_table *table, const Pb__ReplicationStatus *status)
{
	for (size_t i = 0; i < status->n_daemons; i++) {
		const Pb__SdrStatus *d = status->daemons[i];
		uint64_t id = v1_id_of(d->address, strlen(d->address));

		/* One that has just been restarted is reported twice for a moment. */
		if (!gw_table_find(table, id))
			v1_insert(table, id, d);
	}
}

static bool load_daemons(struct v1_call *c, struct gw_table *table)
{
	return v1_load_replication(c, table, insert_daemons);
}

const struct v1_resource v1_replication_daemon = {V1_VIEW(ash_replication_daemon_view),
						  .load = load_daemons};
