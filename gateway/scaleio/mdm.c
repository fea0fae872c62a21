// SPDX-License-Identifier: MIT
/* The system's actions on its MDM cluster. Ashlar has no standby MDMs: members join directly. */
#include <string.h>

#include "gateway/scaleio/scaleio_int.h"

#define MEMBERS_MAX 5
#define RAFT_PORT 9011
#define CLIENT_PORT 6611

const struct api_type api_mdm = {
	.name = "Mdm", .noun = "MDM", .kind = GW_KIND(MDM), .not_found = GW_E_NOT_FOUND};

static const struct api_param member_id = {"id", API_ID, .of = &api_mdm};

static const struct api_param member_params[] = {
	{"name", API_TEXT, .required = true},
	{"role", API_CHOICE, .required = true, .choices = "Manager|TieBreaker"},
	{"ip", API_TEXT, .required = true},
	{"port", API_NUMBER, .max = UINT16_MAX},
	{"managementIp", .type = API_TEXT},
	{"managementPort", API_NUMBER, .max = UINT16_MAX},
	{0},
};

const struct api_param api_switch_params[] = {
	{"mode", API_CHOICE, .required = true, .choices = "OneNode|ThreeNodes|FiveNodes"},
	{"addMdms", API_LIST, .items = member_params},
	{"removeSlaveMdmIdList", API_LIST, .each = &member_id},
	{"removeTBIdList", API_LIST, .each = &member_id},
	{0},
};

static bool send_change(struct api_call *c, const char *op, Pb__MdmChange *change)
{
	Pb__Request req = PB__REQUEST__INIT;

	change->op = (char *)op;
	req.r_case = PB__REQUEST__R_MDM_CHANGE;
	req.mdm_change = change;
	return api_request(c, &req);
}

static char *member_name(const struct api_call *c, uint64_t id)
{
	return (char *)gw_view_name(c->r->view, GW_KIND(MDM), id);
}

bool api_transfer_leadership(struct api_call *c)
{
	Pb__MdmChange change = PB__MDM_CHANGE__INIT;
	Pb__MdmMember member = PB__MDM_MEMBER__INIT;

	member.name = member_name(c, api_number(c, "id"));
	change.member = &member;
	return send_change(c, "transfer", &change);
}

bool api_rename_mdm(struct api_call *c)
{
	char *old = member_name(c, api_number(c, "id"));
	Pb__MdmChange change = PB__MDM_CHANGE__INIT;
	Pb__MdmMember member = PB__MDM_MEMBER__INIT;

	member.name = api_text(c, "newName");
	if (!strcmp(member.name, old))
		return gw_fail(c->r, 500, GW_E_PARAMETERS, "The MDM name is already in use");
	change.member = &member;
	change.remove = &old;
	change.n_remove = 1;
	gw_set_text(c->result, "note", "update the MDM's --name too");
	return send_change(c, "rename", &change);
}

struct new_member {
	Pb__MdmMember pb;
	char raft[80], client[80];
};

static char *format_address(char buf[80], const char *ip, uint64_t port, unsigned fallback)
{
	snprintf(buf, 80, strchr(ip, ':') ? "[%.60s]:%u" : "%.60s:%u", ip,
		 port ? (unsigned)port : fallback);
	return buf;
}

static Pb__MdmMember *read_member(struct new_member *m, struct api_call item)
{
	pb__mdm_member__init(&m->pb);
	m->pb.name = api_text(&item, "name");
	m->pb.role = (Pb__MdmRole)api_number(&item, "role");
	m->pb.raft_address = format_address(m->raft, api_text(&item, "ip"),
					    api_number(&item, "port"), RAFT_PORT);
	m->pb.client_address = format_address(
		m->client, api_text(&item, api_has(&item, "managementIp") ? "managementIp" : "ip"),
		api_number(&item, "managementPort"), CLIENT_PORT);
	return &m->pb;
}

bool api_switch_cluster_mode(struct api_call *c)
{
	Pb__MdmChange change = PB__MDM_CHANGE__INIT;
	struct new_member members[MEMBERS_MAX];
	json_auto_t *ids = json_array();
	Pb__MdmMember *added[MEMBERS_MAX];
	char *removed[MEMBERS_MAX];

	if (json_array_size(json_object_get(c->r->body, "addSlaveMdmIdList")) ||
	    json_array_size(json_object_get(c->r->body, "addTBIdList")))
		return gw_fail(c->r, 500, GW_E_UNSUPPORTED,
			       "Ashlar has no standby MDMs; describe new members in addMdms");
	json_array_extend(ids, json_object_get(c->args, "removeSlaveMdmIdList"));
	json_array_extend(ids, json_object_get(c->args, "removeTBIdList"));
	change.n_add = json_array_size(json_object_get(c->args, "addMdms"));
	change.n_remove = json_array_size(ids);
	if (change.n_add > MEMBERS_MAX || change.n_remove > MEMBERS_MAX)
		return gw_fail(c->r, 500, GW_E_RANGE, "A cluster has at most %d MDMs", MEMBERS_MAX);
	for (size_t i = 0; i < change.n_add; i++)
		added[i] = read_member(&members[i], api_item(c, "addMdms", i));
	for (size_t i = 0; i < change.n_remove; i++)
		removed[i] = member_name(c, json_integer_value(json_array_get(ids, i)));
	change.add = added;
	change.remove = removed;
	change.mode = 2 * api_number(c, "mode") + 1;
	gw_set_text(c->result, "note", "keep all MDMs running until the cluster state is Normal");
	return send_change(c, "switch", &change);
}
