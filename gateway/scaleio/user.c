// SPDX-License-Identifier: MIT
/* User, and the system's syslog actions. */
#include <string.h>

#include "gateway/scaleio/scaleio_int.h"

#define SYSLOG_PORT 1468 /* ScaleIO's default */
#define FACILITY_LOCAL0 16

static void add_user(struct gw_table *t, const Pb__User *user)
{
	gw_table_insert(t, gw_object_new(user));
}

static const struct gw_table *users(struct gw_request *r)
{
	Pb__User user = PB__USER__INIT;
	struct gw_user local;
	Pb__Reply *reply;

	if (r->users.objects)
		return &r->users;
	reply = r->user.has_ticket ? gw_access_list(r, PB__ACCESS_LIST__LIST_USERS) : NULL;
	if (r->user.has_ticket && !reply)
		return NULL;
	r->users = gw_table_new(0);
	for (size_t i = 0; reply && i < reply->access->n_users; i++)
		add_user(&r->users, reply->access->users[i]);
	for (size_t i = 0; !reply && gw_auth_user_at(r->gw->auth, i, &local); i++) {
		user.id = local.id;
		user.name = local.name;
		user.role = local.role;
		add_user(&r->users, &user);
	}
	ash_pb_free(reply);
	return &r->users;
}

static void describe(struct gw_request *r, const void *pb, json_t *json)
{
	const Pb__User *user = pb;

	gw_set_id(json, "systemId", gw_view_system(r->view)->id);
	gw_set_text(json, "userRole", ash_role_name(user->role));
	gw_set_bool(json, "passwordChangeRequired", user->temporary);
}

static bool send_change(struct api_call *c, Pb__AccessOp op, Pb__AccessChange *change)
{
	Pb__Request req = PB__REQUEST__INIT;

	change->op = op;
	req.r_case = PB__REQUEST__R_ACCESS;
	req.access = change;
	return api_request(c, &req);
}

static bool change_user(struct api_call *c, Pb__AccessOp op)
{
	Pb__AccessChange change = PB__ACCESS_CHANGE__INIT;
	char *password = api_text(c, "password");
	Pb__User user = PB__USER__INIT;

	if (!c->r->user.has_ticket)
		return gw_fail(
			c->r, 500, GW_E_UNSUPPORTED,
			"Managing users needs a login as a user of a "
			"secured cluster; for gateway-local users, see `ashlar-gateway --set-user`");
	user.name = c->object ? (char *)c->object->name : api_text(c, "name");
	user.role = api_has(c, "userRole") ? ASH_USER_MONITOR + api_number(c, "userRole") : 0;
	user.temporary = api_number(c, "passwordChangeRequired") != 0;
	change.user = &user;
	change.password = (ProtobufCBinaryData){strlen(password), (uint8_t *)password};
	return send_change(c, op, &change);
}

static bool create(struct api_call *c)
{
	if (!change_user(c, PB__ACCESS_OP__ACCESS_USER_CREATE))
		return false;
	gw_set_id(c->result, "id", c->created);
	return true;
}

static bool set(struct api_call *c)
{
	return change_user(c, PB__ACCESS_OP__ACCESS_USER_SET);
}

static bool remove_user(struct api_call *c)
{
	return change_user(c, PB__ACCESS_OP__ACCESS_USER_DELETE);
}

#define ROLE "userRole", API_CHOICE, .required = true, .choices = ASH_USER_ROLE_CHOICES
#define PASSWORD "password", API_TEXT, .required = true
#define TEMPORARY "passwordChangeRequired", .type = API_BOOL

static const struct api_action actions[] = {
	{"setUserRole", set, API_PARAMS({ROLE})},
	{"resetPassword", set, API_PARAMS({PASSWORD}, {TEMPORARY})},
	{"removeUser", remove_user, NULL},
	{0},
};

const struct api_type api_user = {
	.name = "User",
	.noun = "user",
	.table = users,
	.not_found = GW_E_USER_NOT_FOUND,
	.exists = GW_E_USER_EXISTS,
	.describe = describe,
	.create = {"create", create,
		   API_PARAMS({"name", API_TEXT, .required = true}, {ROLE}, {PASSWORD},
			      {TEMPORARY})},
	.actions = actions,
};

/* ---------------------------------------------------------------- syslog */

const struct api_param api_syslog_params[] = {
	{"ip", API_TEXT, .required = true},
	{"port", API_NUMBER, .max = UINT16_MAX},
	{"facility", API_NUMBER, .max = 23},
	{"protocol", API_CHOICE, .choices = "tcp|udp"},
	{0},
};

static bool change_syslog(struct api_call *c, Pb__AccessOp op)
{
	Pb__SyslogTarget target = PB__SYSLOG_TARGET__INIT;
	Pb__AccessChange change = PB__ACCESS_CHANGE__INIT;
	char ip[INET6_ADDRSTRLEN];

	if (!gw_canonical_ip(api_text(c, "ip"), ip))
		return gw_fail(c->r, 400, GW_E_SYNTAX, "ip must be an IP address");
	target.address = ip;
	target.port = api_has(c, "port") ? api_number(c, "port") : SYSLOG_PORT;
	target.facility = api_has(c, "facility") ? api_number(c, "facility") : FACILITY_LOCAL0;
	target.tcp = !api_number(c, "protocol");
	change.syslog = &target;
	return send_change(c, op, &change);
}

bool api_start_syslog(struct api_call *c)
{
	return change_syslog(c, PB__ACCESS_OP__ACCESS_SYSLOG_ADD);
}

bool api_stop_syslog(struct api_call *c)
{
	return change_syslog(c, PB__ACCESS_OP__ACCESS_SYSLOG_REMOVE);
}

bool api_query_syslog(struct api_call *c)
{
	Pb__Reply *reply = gw_access_list(c->r, PB__ACCESS_LIST__LIST_SYSLOG);
	json_t *servers;

	if (!reply)
		return false;
	servers = json_array();
	for (size_t i = 0; i < reply->access->n_syslog; i++) {
		const Pb__SyslogTarget *t = reply->access->syslog[i];

		json_array_append_new(servers, json_pack("{s:o, s:i, s:i, s:s}", "ip",
							 gw_json_text(t->address), "port", t->port,
							 "facility", t->facility, "protocol",
							 t->tcp ? "tcp" : "udp"));
	}
	gw_set(c->result, "servers", servers);
	ash_pb_free(reply);
	return true;
}
