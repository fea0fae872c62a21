// SPDX-License-Identifier: MIT
/* Volumes that are published over iSCSI or NVMe/TCP, and the nodes that serve them. */
#include "common/base/clean.h"
#include "common/map/publication.h"
#include "gateway/v1/v1.h"

#define PROTOCOLS "|iscsi|nvme-tcp"
#define INITIATORS_MAX 128

static bool load(struct v1_call *c, struct gw_table *table, bool nodes)
{
	Pb__Reply *reply;
	const Pb__Targets *t;

	if (!(v1_features(c) & ASH_GATE_TARGETS))
		return true;
	reply = v1_query(c, "/query.what=targets");
	if (!reply)
		return false;
	t = reply->query->targets;
	for (size_t i = 0; t && nodes && i < t->n_nodes; i++)
		v1_insert(table, t->nodes[i]->sdc, t->nodes[i]);
	for (size_t i = 0; t && !nodes && i < t->n_publications; i++)
		v1_insert(table, t->publications[i]->volume, t->publications[i]);
	ash_pb_free(reply);
	return true;
}

static bool load_targets(struct v1_call *c, struct gw_table *table)
{
	return load(c, table, false);
}

static bool load_nodes(struct v1_call *c, struct gw_table *table)
{
	return load(c, table, true);
}

static void add_portals(json_t *list, const Pb__TargetNode *node, Pb__TargetProtocol protocol)
{
	char text[ASH_PORTAL_TEXT];

	for (size_t i = 0; i < node->n_portals; i++)
		if (node->portals[i]->protocol == protocol)
			json_array_append_new(
				list, gw_json_text(ash_portal_format(node->portals[i], text)));
}

static size_t count_owned(const struct gw_table *targets, uint64_t node)
{
	size_t count = 0;

	GW_EACH_IN(targets, o)
		count += ((Pb__Publication *)o->pb)->owner == node;
	return count;
}

/* ---------------------------------------------------------------- operations */

/* The goal is the node that is to serve the volume; 0 for any. */
static bool poll_serve(struct v1_call *c, uint64_t volume, uint64_t goal, struct v1_progress *p)
{
	const struct gw_table *targets = v1_objects(c, &v1_target);
	const struct gw_object *o = targets ? gw_table_find(targets, volume) : NULL;
	const Pb__Publication *pub = o ? o->pb : NULL;
	const char *detail = "waiting for a target node to open the volume";

	if (!pub || (goal && goal != (pub->next_owner ? pub->next_owner : pub->owner))) {
		p->state = V1_FAILED;
		detail = pub ? "another node owns the volume" : "the volume is not published";
	} else if (pub->served && !(goal && pub->next_owner)) {
		p->state = V1_SUCCEEDED;
		detail = "";
	}
	snprintf(p->detail, sizeof(p->detail), "%s", detail);
	return targets;
}

static bool poll_drain(struct v1_call *c, uint64_t id, uint64_t goal, struct v1_progress *p)
{
	const struct gw_table *targets = v1_objects(c, &v1_target);
	const struct gw_table *nodes = targets ? v1_objects(c, &v1_target_node) : NULL;
	const struct gw_object *node = nodes ? gw_table_find(nodes, id) : NULL;
	size_t owned = node ? count_owned(targets, id) : 0;

	p->state = owned ? V1_RUNNING : V1_SUCCEEDED;
	if (node && !((Pb__TargetNode *)node->pb)->drained) {
		p->state = V1_FAILED;
		snprintf(p->detail, sizeof(p->detail), "the node was resumed");
	} else if (owned) {
		snprintf(p->detail, sizeof(p->detail), "volumes left on the node: %zu", owned);
	}
	return nodes;
}

static bool list_serves(struct v1_call *c)
{
	const struct gw_table *targets = v1_objects(c, &v1_target);

	for (size_t i = 0; targets && i < targets->count; i++) {
		const Pb__Publication *pub = targets->objects[i]->pb;

		if ((pub->next_owner || !pub->served) &&
		    !v1_list_operation(c, &v1_serve_target, pub->volume, pub->next_owner))
			return false;
	}
	return targets;
}

static bool list_drains(struct v1_call *c)
{
	const struct gw_table *targets = v1_objects(c, &v1_target);
	const struct gw_table *nodes = targets ? v1_objects(c, &v1_target_node) : NULL;

	for (size_t i = 0; nodes && i < nodes->count; i++) {
		const Pb__TargetNode *node = nodes->objects[i]->pb;

		if (node->drained && count_owned(targets, node->sdc) &&
		    !v1_list_operation(c, &v1_drain_node, node->sdc, 0))
			return false;
	}
	return nodes;
}

const struct v1_operation v1_serve_target = {"serve", "target", poll_serve, list_serves};
const struct v1_operation v1_drain_node = {"drain", "target-node", poll_drain, list_drains};

/* ---------------------------------------------------------------- targets */

static void describe_target(struct v1_call *c, const struct gw_object *o, json_t *json)
{
	const struct gw_table *nodes = v1_objects(c, &v1_target_node);
	const Pb__Publication *pub = o->pb;
	const struct gw_object *owner = nodes ? gw_table_find(nodes, pub->owner) : NULL;
	json_t *portals = json_array();

	if (owner)
		add_portals(portals, owner->pb, pub->protocol);
	for (size_t i = 0; nodes && i < nodes->count; i++)
		if (nodes->objects[i] != owner)
			add_portals(portals, nodes->objects[i]->pb, pub->protocol);
	gw_set(json, "portals", portals);
	gw_set_text(json, "state",
		    ash_publication_state(c->r->sample->states, pub, owner ? owner->pb : NULL));
}

static void copy_secret(const json_t *initiator, const char *name, ProtobufCBinaryData *ret_secret)
{
	const char *text = json_string_value(json_object_get(initiator, name));

	if (text)
		*ret_secret = (ProtobufCBinaryData){strlen(text), (uint8_t *)ash_xstrdup(text)};
}

static bool prepare_publish(struct v1_call *c, Pb__Request *req)
{
	const json_t *initiators = json_object_get(c->args, "initiators");
	Pb__CmdPublish *publish = req->admin->command->publish;

	for (size_t i = 0; i < publish->n_initiators; i++) {
		const json_t *given = json_array_get(initiators, i);

		copy_secret(given, "secret", &publish->initiators[i]->secret);
		copy_secret(given, "target_secret", &publish->initiators[i]->target_secret);
	}
	return v1_started(c, &v1_serve_target, publish->volume, 0);
}

static bool prepare_move(struct v1_call *c, Pb__Request *req)
{
	return v1_started(c, &v1_serve_target, c->object->id, v1_id(c, "node_id"));
}

/* clang-format off */
#define INITIATOR_NAME \
	"name", ASH_ATTR_TEXT, "IQN or host NQN", .flags = ASH_ATTR_REQUIRED, .min = 1, .max = 223
#define CHAP_NAMES \
	{"chap_user", ASH_ATTR_TEXT, "Its CHAP name; null for its IQN", .flags = ASH_ATTR_NULLABLE, \
	 .max = 223, .stored = "user"}, \
	{"target_chap_user", ASH_ATTR_TEXT, "The target's CHAP name; null for the target's IQN", \
	 .flags = ASH_ATTR_NULLABLE, .max = 223, .feature = ASH_GATE_TARGET_OPTIONS, \
	 .stored = "target_user"}
#define PHYSICAL_BLOCK \
	"physical_block_bytes", ASH_ATTR_NUMBER, "Size by which hosts align: 512 or 4096", \
	ASH_UNIT_BYTES, ASH_ATTR_POWER_OF_TWO, .min = 512, .max = 4096, ASH_DEFAULT(512), \
	.feature = ASH_GATE_TARGET_OPTIONS, .only_with = "iscsi"
#define NAA \
	"naa", ASH_ATTR_NUMBER, "Format of the disk's identifier; 3 is locally assigned", \
	.min = 3, .max = 6, .step = 3, ASH_DEFAULT(6), .feature = ASH_GATE_TARGET_OPTIONS, \
	.only_with = "iscsi"

static const struct ash_attr new_initiator[] = {
	{INITIATOR_NAME, .stored = "name"},
	{"secret", ASH_ATTR_TEXT, "Its CHAP secret or DHHC-1 key", .min = 12, .max = 255},
	{"target_secret", ASH_ATTR_TEXT, "The same for the target, for mutual authentication",
	 .min = 12, .max = 255},
	CHAP_NAMES,
	{0},
};

static const struct ash_attr publish_params[] = {
	{"volume_id", ASH_ATTR_ID, "A volume that is not mapped", .flags = ASH_ATTR_REQUIRED,
	 .refers = "volume", .input = "publish.volume"},
	{"protocol", ASH_ATTR_CHOICE, "A volume uses one protocol", .flags = ASH_ATTR_REQUIRED,
	 .choices = PROTOCOLS, .input = "publish.protocol"},
	{"initiators", ASH_ATTR_OBJECT, "Hosts to add, or whose secrets to change",
	 .flags = ASH_ATTR_REQUIRED | ASH_ATTR_LIST, .max_items = INITIATORS_MAX,
	 .members = new_initiator, .input = "publish.initiators"},
	{"read_only", ASH_ATTR_BOOL, "Refuse writes from all initiators", ASH_DEFAULT(false),
	 .input = "publish.read_only"},
	{"insecure", ASH_ATTR_BOOL,
	 "Allow no secret on a secure cluster, and drop earlier secrets that are not given",
	 ASH_DEFAULT(false), .input = "publish.insecure"},
	{PHYSICAL_BLOCK, .input = "publish.physical_block_bytes"},
	{NAA, .input = "publish.naa"},
	{0},
};

static const struct ash_attr initiator[] = {
	{INITIATOR_NAME, .stored = "name"},
	{"has_secret", ASH_ATTR_BOOL, "It must authenticate", .stored = "has_secret"},
	{"has_target_secret", ASH_ATTR_BOOL, "The target authenticates too",
	 .stored = "has_target_secret"},
	CHAP_NAMES,
	{0},
};

static const struct ash_attr refused_login[] = {
	{"initiator", ASH_ATTR_TEXT, "The name that the host gave", .stored = "initiator"},
	{"address", ASH_ATTR_TEXT, "The host's address", .stored = "address"},
	{"node", ASH_ATTR_TEXT, "The node that refused it", .stored = "node"},
	{"reason", ASH_ATTR_TEXT, "Why", .stored = "reason"},
	{"age_ms", ASH_ATTR_NUMBER, "How long ago", ASH_UNIT_MS, .stored = "age_ms"},
	{0},
};

static const struct ash_attr target[] = {
	{"volume_id", ASH_ATTR_ID, "The volume, whose id the target shares", .refers = "volume",
	 .stored = "volume"},
	{"protocol", ASH_ATTR_CHOICE, "Its protocol", .choices = PROTOCOLS, .stored = "protocol"},
	{"target_name", ASH_ATTR_TEXT, "IQN or subsystem NQN", .flags = ASH_ATTR_FILTER,
	 .stored = "target_name"},
	{"uuid", ASH_ATTR_UUID, "Identifies the logical unit or namespace", .stored = "uuid"},
	{"portals", ASH_ATTR_TEXT, "Where hosts connect; the owner's come first",
	 .flags = ASH_ATTR_LIST},
	{"initiators", ASH_ATTR_OBJECT, "The hosts that may use it", .flags = ASH_ATTR_LIST,
	 .members = initiator, .stored = "initiators"},
	{"read_only", ASH_ATTR_BOOL, "It refuses writes", .stored = "read_only"},
	{PHYSICAL_BLOCK, .stored = "physical_block_bytes"},
	{NAA, .stored = "naa"},
	{"state", ASH_ATTR_CHOICE, "Whether hosts can use it",
	 .choices = ASH_PUBLICATION_STATES},
	{"node_id", ASH_ATTR_ID, "The node that owns it", .flags = ASH_ATTR_NULLABLE,
	 .refers = "target-node", .stored = "owner"},
	{"pinned", ASH_ATTR_BOOL, "It is not moved for balance", .stored = "pinned"},
	{"sessions", ASH_ATTR_NUMBER, "Sessions on its owner", .stored = "sessions"},
	{"last_refused_login", ASH_ATTR_OBJECT, "The last login that a node refused",
	 .flags = ASH_ATTR_NULLABLE, .members = refused_login, .stored = "refused"},
	{0},
};

static const struct ash_attr_table target_table = {
	"target", "targets", "A volume that is published over iSCSI or NVMe/TCP",
	&pb__publication__descriptor, NULL, target};

static const struct v1_action target_actions[] = {
	{"remove-initiators", "Withdraw it from some hosts; with the last one, the target ends",
	 ASH_ATTRS({"initiators", ASH_ATTR_TEXT, "IQNs or host NQNs",
		    .flags = ASH_ATTR_REQUIRED | ASH_ATTR_LIST, .min = 1, .max = 223,
		    .max_items = INITIATORS_MAX, .input = "unpublish.initiators"}),
	 "unpublish.volume=$id", .id = "removeTargetInitiators"},
	{"move", "Move it to another node, and pin it there",
	 ASH_ATTRS({"node_id", ASH_ATTR_ID, "The node", .flags = ASH_ATTR_REQUIRED,
		    .refers = "target-node", .input = "target_move.sdc"}),
	 "target_move.volume=$id", .prepare = prepare_move},
	{"unpin", "Let the MDM place it again", NULL, "target_move.volume=$id"},
	{0},
};

const struct v1_resource v1_target = {
	.table = &target_table,
	.load = load_targets,
	.describe = describe_target,
	.create = V1_ACTION(.help = "Publish a volume, or add initiators to its target",
			    .params = publish_params, .request = "publish",
			    .feature = ASH_GATE_TARGETS, .prepare = prepare_publish),
	.remove = V1_ACTION(.help = "Unpublish: close its sessions and delete its reservations",
			    .request = "unpublish.volume=$id"),
	.actions = target_actions,
};
/* clang-format on */

/* ---------------------------------------------------------------- nodes */

static void describe_node(struct v1_call *c, const struct gw_object *o, json_t *json)
{
	const struct gw_table *targets = v1_objects(c, &v1_target);
	json_t *iscsi = json_array(), *nvme = json_array();
	const Pb__TargetNode *node = o->pb;
	uint64_t sessions = 0;

	for (size_t i = 0; i < node->n_counters; i++)
		sessions += node->counters[i]->sessions;
	add_portals(iscsi, node, PB__TARGET_PROTOCOL__TARGET_ISCSI);
	add_portals(nvme, node, PB__TARGET_PROTOCOL__TARGET_NVME_TCP);
	gw_set_text(json, "state", ash_target_node_state(node));
	gw_set_number(json, "volumes", targets ? count_owned(targets, o->id) : 0);
	gw_set_number(json, "sessions", sessions);
	gw_set(json, "iscsi_portals", iscsi);
	gw_set(json, "nvme_tcp_portals", nvme);
}

static bool prepare_drain(struct v1_call *c, Pb__Request *req)
{
	return v1_started(c, &v1_drain_node, c->object->id, 0);
}

/* clang-format off */
static const struct v1_action node_actions[] = {
	{"drain", "Move all volumes off it. Stop it only once the operation has succeeded", NULL,
	 "target_node.op=NODE_DRAIN target_node.sdc=$id", .prepare = prepare_drain},
	{"resume", "Let it own volumes again", NULL, "target_node.op=NODE_RESUME target_node.sdc=$id"},
	{0},
};

const struct v1_resource v1_target_node = {
	.table = &ash_target_node_table,
	.load = load_nodes,
	.describe = describe_node,
	.create = V1_ACTION(.help = "Allow a client to run ashlar-sdt and receive all secrets",
			    .request = "target_node", .feature = ASH_GATE_TARGETS),
	.remove = V1_ACTION(.help = "Remove a node that owns no volume",
			    .request = "target_node.op=NODE_REMOVE target_node.sdc=$id"),
	.actions = node_actions,
};
/* clang-format on */
