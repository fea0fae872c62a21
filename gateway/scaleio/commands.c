// SPDX-License-Identifier: MIT
/* MDM commands, and the actions that several types share. */
#include <sodium.h>
#include <string.h>

#include "gateway/scaleio/scaleio_int.h"

bool api_command(struct api_call *c, Pb__Command__CCase kind, void *body)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Admin admin = PB__ADMIN__INIT;

	cmd.c_case = kind;
	cmd.domain_add = body; /* any member of the union */
	admin.command = &cmd;
	req.r_case = PB__REQUEST__R_ADMIN;
	req.admin = &admin;
	return api_request(c, &req);
}

static void read_result(struct api_call *c, const Pb__AdminReply *reply)
{
	c->created = reply->id;
	if (*reply->note)
		gw_set_text(c->result, "note", reply->note);
	if (reply->n_ids)
		gw_set(c->result, "volumeIdList", json_array());
	for (size_t i = 0; i < reply->n_ids; i++)
		json_array_append_new(json_object_get(c->result, "volumeIdList"),
				      gw_json_id(reply->ids[i]));
}

bool api_request(struct api_call *c, const Pb__Request *req)
{
	struct ash_error err;
	Pb__Reply *reply = gw_call(c->r, req, &err);

	c->refusal = reply ? ASH_OK : err.code;
	c->cause = reply ? ASH_CAUSE_OTHER : err.cause;
	/* Volume changes come in bursts, and the status is costly for the MDM. */
	if (c->type != &api_volume)
		gw_cache_expire_sample(&c->r->gw->cache);
	if (c->refusal == ASH_E_EXISTS && c->type == &api_volume)
		return gw_fail(c->r, 500, GW_E_VOLUME_EXISTS,
			       "Volume name already in use. Please use a different name.");
	if (c->refusal == ASH_E_EXISTS && c->type->exists)
		return gw_fail(c->r, 500, c->type->exists,
			       "%s already exists or is already in use: %s", c->type->noun,
			       err.message);
	if (!reply)
		return gw_fail_mdm(c->r, &err);
	if (reply->r_case == PB__REPLY__R_ADMIN)
		read_result(c, reply->admin);
	ash_pb_free(reply);
	return true;
}

bool api_create(struct api_call *c, Pb__Command__CCase kind, void *body)
{
	if (!api_command(c, kind, body))
		return false;
	gw_set_id(c->result, "id", c->created);
	return true;
}

char *api_new_name(struct api_call *c)
{
	if (!api_has(c, "name"))
		gw_set(c->args, "name",
		       json_sprintf("unnamed-%08x%08x", randombytes_random(),
				    randombytes_random()));
	return api_text(c, "name");
}

bool api_require_none(struct api_call *c, Pb__Kind kind, enum gw_code code, const char *message)
{
	return !api_count(c->r->view, kind, c->object->id) ||
	       gw_fail(c->r, 500, code, "%s", message);
}

bool api_rename(struct api_call *c)
{
	Pb__CmdRename cmd = PB__CMD_RENAME__INIT;

	cmd.kind = c->type->kind;
	cmd.id = cmd.kind ? c->object->id : 0;
	cmd.name = api_text(c, c->action->params[0].key);
	gw_set_id(c->result, "id", c->object->id);
	return api_command(c, PB__COMMAND__C_RENAME, &cmd);
}

bool api_remove(struct api_call *c)
{
	Pb__CmdRemove cmd = PB__CMD_REMOVE__INIT;

	cmd.kind = c->type->kind;
	cmd.id = c->object->id;
	cmd.force = api_number(c, "force") || api_number(c, "forceRemove");
	if (api_command(c, PB__COMMAND__C_REMOVE, &cmd))
		return true;
	if (c->refusal == ASH_E_NOT_FOUND)
		api_fail_not_found(c->r, c->type);
	return false;
}

bool api_undo_create(struct api_call *c, uint64_t id)
{
	json_auto_t *error = json_incref(c->r->error);
	Pb__CmdRemove cmd = PB__CMD_REMOVE__INIT;
	unsigned status = c->r->status;
	bool removed;

	cmd.kind = c->type->kind;
	cmd.id = id;
	cmd.at_once = true;
	removed = api_command(c, PB__COMMAND__C_REMOVE, &cmd);
	return gw_fail(c->r, status, json_integer_value(json_object_get(error, "errorCode")),
		       "%s%s", json_string_value(json_object_get(error, "message")),
		       removed ? "" : "; the object was created but is incomplete");
}

bool api_already_set(struct api_call *c)
{
	return c->r->user.role != ASH_USER_MONITOR ||
	       gw_fail(c->r, 403, GW_E_DENIED, "Permission denied: the Monitor role is read-only");
}

json_t *api_address_ip(const char *address)
{
	const char *colon = strchr(address, ':');
	char ip[256];

	snprintf(ip, sizeof(ip), "%s", address + (*address == '['));
	if (*address == '[')
		ip[strcspn(ip, "]")] = '\0';
	else if (colon == strrchr(address, ':'))
		ip[strcspn(ip, ":")] = '\0';
	return gw_json_text(ip);
}

unsigned api_address_port(const char *address)
{
	const char *colon = strrchr(address, ':');

	return colon ? strtoul(colon + 1, NULL, 10) : 0;
}
