// SPDX-License-Identifier: MIT
#include "gateway/v1/resources/agents/agent.h"

#include <strings.h>

#include "common/base/clean.h"
#include "common/map/agents/agent_roles.h"
#include "common/map/agents/disks.h"
#include "gateway/v1/resources/security/access.h"
#include "gateway/v1/resources/storage.h"

/* An MDM without the feature may not know the query. */
static bool load(struct v1_call *c, struct gw_table *table,
		 void (*insert)(struct gw_table *table, const Pb__AgentStatus *s))
{
	bool asks = v1_features(c) & ASH_GATE_AGENTS;
	Pb__Reply *reply = asks ? v1_query(c, "/query.what=agents") : NULL;

	if (!reply)
		return !asks;
	for (size_t i = 0; i < reply->query->n_agents; i++)
		insert(table, reply->query->agents[i]);
	ash_pb_free(reply);
	return true;
}

static const Pb__Agent *server_of(const struct v1_call *c)
{
	return ((const Pb__AgentStatus *)c->object->pb)->agent;
}

static void set_text(char **field, const char *text)
{
	if (*field != protobuf_c_empty_string)
		free(*field);
	*field = ash_xstrdup(text);
}

static bool name_server(struct v1_call *c, Pb__Request *req)
{
	set_text(&req->admin->command->agent->name, server_of(c)->name);
	return true;
}

/* ---------------------------------------------------------------- agents */

static void insert_agent(struct gw_table *table, const Pb__AgentStatus *s)
{
	v1_insert(table, v1_id_of(s->agent->key.data, s->agent->key.len), s);
}

static bool load_agents(struct v1_call *c, struct gw_table *table)
{
	return load(c, table, insert_agent);
}

/* The MDM refuses an empty key as another fingerprint. */
static bool prepare_acceptance(struct v1_call *c, Pb__Request *req)
{
	const ProtobufCBinaryData *key = &server_of(c)->key;
	char text[ASH_AGENT_FINGERPRINT_TEXT];

	if (!strcasecmp(v1_text(c, "fingerprint"), ash_agent_fingerprint(key, text)))
		v1_set_bytes(&req->admin->command->agent->key, key->data, key->len);
	return name_server(c, req);
}

/* clang-format off */
static const struct ash_attr acceptance[] = {
	{"fingerprint", ASH_ATTR_TEXT, "As `ashlar join` printed it on the server",
	 .flags = ASH_ATTR_REQUIRED | ASH_ATTR_BY_CODE, .min = 64, .max = 64},
	{"protection_domain_id", ASH_ATTR_ID, "For its SDS; needed if there are several",
	 .refers = "protection-domain", .input = "agent.domain"},
	{"fault_set_id", ASH_ATTR_ID, "For its SDS", .refers = "fault-set", .input = "agent.fault_set"},
	{"reinstalled", ASH_ATTR_BOOL, "It takes over the SDS of its name with its disks, and replaces its MDM",
	 .feature = ASH_GATE_UPKEEP, .input = "agent.reinstalled"},
	{0},
};

static const struct ash_attr release_part[] = {
	{"file", ASH_ATTR_CHOICE, "MANIFEST, MANIFEST.sig, or the package of that format",
	 .flags = ASH_ATTR_REQUIRED | ASH_ATTR_BY_CODE, .choices = "manifest|signature|deb|rpm"},
	{"offset", ASH_ATTR_NUMBER, "Of the part in the file; 0 discards an earlier upload of the file",
	 ASH_UNIT_BYTES, ASH_ATTR_REQUIRED | ASH_ATTR_BY_CODE, .max = 1 << 30},
	{"data", ASH_ATTR_TEXT, "Up to 168 KiB, in Base64", .flags = ASH_ATTR_REQUIRED | ASH_ATTR_BY_CODE,
	 .min = 4, .max = V1_RELEASE_PART_BYTES / 3 * 4},
	{"names", ASH_ATTR_TEXT, "Of agents; if absent, all that are accepted",
	 .flags = ASH_ATTR_LIST | ASH_ATTR_BY_CODE, .min = 1, .max = 63, .max_items = V1_RELEASE_NAMES_MAX},
	{0},
};

#define HOST_ROLE \
	{"role", ASH_ATTR_CHOICE, "client: the kernel client and exports; exports: vhost-user and NBD", \
	 .flags = ASH_ATTR_REQUIRED, .choices = "|" ASH_HOST_ROLE_CHOICES, .input = "agent.host_role"}

static const struct ash_attr role_setup[] = {
	HOST_ROLE,
	{"listen", ASH_ATTR_TEXT, "IP address for target and replication; by default the server's",
	 .min = 1, .max = 45, .input = "agent.listen"},
	{0},
};

static const struct v1_action agent_actions[] = {
	{"accept", "Admit a pending server. It gets an SDS, and perhaps an MDM and a gateway", acceptance,
	 "agent.op=CHANGE_ACCEPT agent.mdm_eligible=1", ASH_GATE_AGENTS, .prepare = prepare_acceptance},
	{"accept-without-mdm", "Admit a pending server that never gets an MDM", acceptance,
	 "agent.op=CHANGE_ACCEPT", ASH_GATE_AGENTS, .prepare = prepare_acceptance,
	 .id = "acceptAgentWithoutMdm"},
	{"forget", "Reject a pending server, or revoke an agent; its daemons stay", NULL,
	 "agent.op=CHANGE_REMOVE", ASH_GATE_AGENTS, .prepare = name_server},
	{"enable-role", "Have it set up an optional role; setting_up and problem show the progress",
	 role_setup, "agent.op=CHANGE_ENABLE", ASH_GATE_HOST_ROLES, .prepare = name_server,
	 .id = "enableAgentRole"},
	{"cancel-role", "Give up the setup of a role that has not finished", ASH_ATTRS(HOST_ROLE),
	 "agent.op=CHANGE_CANCEL", ASH_GATE_HOST_ROLES, .prepare = name_server, .id = "cancelAgentRole"},
	{"set-mdm-count", "Set the size to which the quorum grows by itself",
	 ASH_ATTRS({"mdm_count", ASH_ATTR_NUMBER, "1, 3 or 5", .flags = ASH_ATTR_REQUIRED, .min = 1,
		    .max = 5, .input = "agent.mdm_count"}),
	 "agent.op=CHANGE_MDM_COUNT", ASH_GATE_AGENTS, .collection = true, .id = "setMdmCount"},
	{"upload-release", "Send one part of a signed release to the servers, for a later upgrade",
	 release_part, .feature = ASH_GATE_AGENTS, .collection = true, .run = v1_upload_release,
	 .result = ASH_ATTRS({"servers", ASH_ATTR_TEXT, "Those that have stored it", .flags = ASH_ATTR_LIST}),
	 .id = "uploadRelease"},
	{0},
};

const struct v1_resource v1_agent = {
	V1_VIEW(ash_agent_view),
	.load = load_agents,
	.actions = agent_actions,
};
/* clang-format on */

/* ---------------------------------------------------------------- disks */

/* Another disk in the same place has another id. */
static void insert_disks(struct gw_table *table, const Pb__AgentStatus *s)
{
	for (size_t i = 0; s->inventory && i < s->inventory->n_disks; i++) {
		const Pb__Disk *disk = s->inventory->disks[i];
		struct ash_disk_row row;
		char identity[1024];

		snprintf(identity, sizeof(identity), "%s/%s/%s", s->agent->name, disk->name,
			 *disk->serial ? disk->serial : disk->path);
		ash_disk_row(s, i, &row);
		if (!gw_table_find(table, v1_id_of(identity, strlen(identity))))
			v1_insert(table, v1_id_of(identity, strlen(identity)), &row.status);
	}
}

static bool load_disks(struct v1_call *c, struct gw_table *table)
{
	return load(c, table, insert_disks);
}

static const Pb__Disk *disk_of(const struct v1_call *c)
{
	return ((const Pb__AgentStatus *)c->object->pb)->inventory->disks[0];
}

static bool prepare_exclusion(struct v1_call *c, Pb__Request *req)
{
	char key[ASH_DISK_KEY_TEXT];

	set_text(&req->admin->command->agent->serial,
		 ash_disk_exclusion(server_of(c), disk_of(c), key));
	return name_server(c, req);
}

static bool prepare_addition(struct v1_call *c, Pb__Request *req)
{
	const Pb__AgentDaemon *sds = ash_agent_daemon(server_of(c), ASH_AGENT_ROLE(SDS));

	if (!ash_disk_is_addable(disk_of(c)))
		return v1_fail(c, V1_IN_USE, NULL, "The disk is not free: %s", disk_of(c)->detail);
	if (!sds)
		return v1_fail(c, V1_WRONG_STATE, NULL, "Its server has no SDS");
	set_text(&req->admin->sds, sds->name);
	set_text(&req->admin->command->device_add->path, disk_of(c)->path);
	return true;
}

static bool prepare_wipe(struct v1_call *c, Pb__Request *req)
{
	set_text(&req->agent->server, server_of(c)->name);
	set_text(&req->agent->order->path, disk_of(c)->path);
	req->agent->order->disk_tag = ash_disk_tag(disk_of(c));
	return true;
}

static bool name_located(struct v1_call *c)
{
	const Pb__AgentResult *result =
		c->reply->r_case == PB__REPLY__R_AGENT ? c->reply->agent->result : NULL;
	const struct gw_table *agents = v1_objects(c, &v1_agent);
	const Pb__Disk *disk = NULL;

	if (!agents)
		return false;
	for (size_t i = 0; i < agents->count; i++) {
		const Pb__AgentStatus *s = agents->objects[i]->pb;

		if (!strcmp(s->agent->name, v1_text(c, "server")))
			disk = ash_disk_find(s->inventory, v1_text(c, "path"),
					     result ? &result->data : NULL);
	}
	json_object_set_new(c->result, "name", ash_json_text(disk ? disk->name : ""));
	return true;
}

static bool name_addition(struct v1_call *c)
{
	return v1_fail_if_refused(c, &v1_device, "DEVICE_NOT_ADDED") &&
	       v1_started(c, &v1_device_addition, c->created, 0);
}

/* clang-format off */
static const struct v1_action disk_actions[] = {
	{"inspect", "Have every agent read its disks again, which wakes them", NULL,
	 "/agent.op=AGENT_RELAY /agent.order.verb=VERB_INSPECT", ASH_GATE_AGENTS, .collection = true,
	 .id = "inspectDisks"},
	{"locate", "Have one agent read its disks again, and name the one to which a path leads",
	 ASH_ATTRS({"server", ASH_ATTR_TEXT, "The name of its agent", .flags = ASH_ATTR_REQUIRED,
		    .min = 1, .max = 63, .input = "/agent.server"},
		   {"path", ASH_ATTR_TEXT, "On that server; links are followed",
		    .flags = ASH_ATTR_REQUIRED, .min = 1, .max = 500, .input = "/agent.order.path"}),
	 "/agent.op=AGENT_RELAY /agent.order.verb=VERB_INSPECT", ASH_GATE_AGENTS, .collection = true,
	 .finish = name_located, .id = "locateDisk",
	 .result = ASH_ATTRS({"name", ASH_ATTR_TEXT, "Of the disk; empty if the path leads to none"})},
	{"add", "Format a free disk as a device; refused unless it is still blank",
	 ASH_ATTRS({"pool_id", ASH_ATTR_ID, "Where to add it", .flags = ASH_ATTR_REQUIRED,
		    .refers = "pool", .input = "device_add.pool"}),
	 "device_add.blank=1 device_add.provisional=1", ASH_GATE_AGENTS, .prepare = prepare_addition,
	 .finish = name_addition, .returns = &v1_device},
	{"wipe", "Destroy its contents, so that it is free; refused if it is excluded or in use", NULL,
	 "/agent.op=AGENT_RELAY /agent.order.verb=VERB_WIPE", ASH_GATE_UPKEEP, .prepare = prepare_wipe},
	{"exclude", "Never format or wipe it, and raise no warning about it", NULL,
	 "agent.op=CHANGE_EXCLUDE", ASH_GATE_AGENTS, .prepare = prepare_exclusion},
	{"include", "End its exclusion", NULL, "agent.op=CHANGE_INCLUDE", ASH_GATE_AGENTS,
	 .prepare = prepare_exclusion},
	{0},
};
/* clang-format on */

const struct v1_resource v1_disk = {
	V1_VIEW(ash_disk_view),
	.load = load_disks,
	.actions = disk_actions,
};
