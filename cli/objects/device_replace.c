// SPDX-License-Identifier: MIT
/* ashlar device replace: an operation of the MDM, or before the feature servers the same steps. */
#include "cli/objects/device_replace.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cli/objects/operation.h"
#include "cli/server/disks.h"
#include "common/base/gate.h"
#include "common/base/pb.h"
#include "common/map/agents/replacement.h"

#define PATH_TEXT 256

const struct cli_opt cli_device_replace_opts[] = {
	{CLI_SUBJECT("device", "device to replace")},
	{.name = "path",
	 .type = CLI_TEXT,
	 .arg = "PATH",
	 .help = "the new disk, in the same server"},
	{.name = "disk",
	 .type = CLI_TEXT,
	 .arg = CLI_DISK_ARG,
	 .help = "a free disk from `ashlar disk list`, instead of --path"},
	{CLI_FORCE("overwrite an existing file system or other signature")},
	{CLI_WAIT(CLI_GOAL_REMOVED, "wait until the old device is drained and removed")},
	{0},
};

/* ---------------------------------------------------------------- step by step */

static struct ash_error remove_device(const struct cli_args *a, const Pb__Device *old, bool at_once,
				      bool *ret_draining)
{
	Pb__CmdRemove c = PB__CMD_REMOVE__INIT;
	struct ash_error err;
	Pb__Reply *reply;

	c.kind = PB__KIND__KIND_DEVICE;
	c.id = old->id;
	c.force = at_once;
	reply = cli_change(a, PB__COMMAND__C_REMOVE, &c, &err);
	*ret_draining =
		reply && !at_once && reply->r_case == PB__REPLY__R_ADMIN && *reply->admin->note;
	ash_pb_free(reply);
	return err;
}

static struct ash_error add_disk(const struct cli_args *a, const Pb__Device *old, uint64_t *ret_id)
{
	Pb__CmdDeviceAdd c = PB__CMD_DEVICE_ADD__INIT;
	struct ash_error err;
	Pb__Reply *reply;

	c.sds = old->sds;
	c.pool = old->pool;
	c.path = cli_text(a, "path");
	c.force = cli_given(a, "force");
	c.media = old->media;
	reply = cli_change(a, PB__COMMAND__C_DEVICE_ADD, &c, &err);
	*ret_id = reply && reply->r_case == PB__REPLY__R_ADMIN ? reply->admin->id : 0;
	ash_pb_free(reply);
	return err;
}

static struct ash_error rename_device(const struct cli_args *a, uint64_t id, const char *name)
{
	Pb__CmdRename c = PB__CMD_RENAME__INIT;
	struct ash_error err;

	c.kind = PB__KIND__KIND_DEVICE;
	c.id = id;
	c.name = (char *)name;
	ash_pb_free(cli_change(a, PB__COMMAND__C_RENAME, &c, &err));
	return err;
}

/* Until it is drained, the old device is called replaced-ID. */
static struct ash_error pass_name_on(const struct cli_args *a, const Pb__Device *old, uint64_t id)
{
	struct ash_error err;
	char name[32];

	snprintf(name, sizeof(name), "replaced-%llu", (unsigned long long)old->id);
	err = rename_device(a, old->id, name);
	if (!ash_failed(&err) || err.code == ASH_E_NOT_FOUND)
		err = rename_device(a, id, old->name);
	if (ash_failed(&err))
		ash_error_wrap(&err, "the new disk is in use, but did not get the name \"%s\": ",
			       old->name);
	return err;
}

static struct ash_error replace(const struct cli_args *a, const Pb__Device *old, uint64_t *ret_id,
				bool *ret_draining)
{
	bool same_path = !strcmp(old->path, cli_text(a, "path"));
	struct ash_error err = ash_replacement_check(old, cli_text(a, "path"));

	if (same_path && !ash_failed(&err))
		err = remove_device(a, old, true, ret_draining);
	if (ash_failed(&err))
		return err;
	err = add_disk(a, old, ret_id);
	if (!ash_failed(&err))
		err = cli_device_wait(a, *ret_id);
	if (ash_failed(&err)) {
		ash_error_wrap(
			&err,
			same_path ? "device \"%s\" was removed, but the new disk is not in use "
				    "(see `ashlar device add --help`): "
				  : "device \"%s\" stays, since the new disk is not in use: ",
			old->name);
		return err;
	}
	if (!same_path)
		err = remove_device(a, old, false, ret_draining);
	if (ash_failed(&err))
		ash_error_wrap(&err, "the new disk is in use, but device \"%s\" was not removed: ",
			       old->name);
	return err;
}

static struct ash_error take_steps(const struct cli_args *a, const Pb__Map *map,
				   const Pb__Device *old, uint64_t *ret_id, bool *ret_draining)
{
	struct ash_error err = replace(a, old, ret_id, ret_draining);

	if (!ash_failed(&err) && ash_replacement_keeps_name(old, cli_sds_name(map, old->sds)))
		err = pass_name_on(a, old, *ret_id);
	return err;
}

/* ---------------------------------------------------------------- as an operation */

/* The command ends when only the drain remains. */
static bool is_decided(const Pb__Operation *op)
{
	return op->state != ASH_PROCEDURE_STATE(RUNNING) || !ash_operation_step(op) ||
	       ash_operation_step(op)->kind == ASH_STEP(AWAIT_REMOVAL);
}

static struct ash_error still_running(const struct cli_args *a, uint64_t id, const char *why)
{
	return ash_error_make(ASH_E_UNREACHABLE,
			      "device \"%s\" is not replaced after %u s%s%.250s; the operation "
			      "continues, see `ashlar operation show %" PRIu64 "`",
			      cli_text(a, "device"), a->timeout_ms / 1000, *why ? ": " : "", why,
			      id);
}

static struct ash_error await_decision(const struct cli_args *a, uint64_t id, uint64_t *ret_device,
				       bool *ret_draining)
{
	struct ash_error err;

	do {
		Pb__Operation *op = cli_operation_get(a, id, &err);
		bool decided = op ? is_decided(op) : err.code != ASH_E_UNREACHABLE;

		if (op && decided) {
			const Pb__OperationStep *last = op->steps[op->n_steps - 1];

			err = cli_operation_error(op);
			*ret_device = ash_operation_new_device(op);
			*ret_draining = last->kind == ASH_STEP(AWAIT_REMOVAL) &&
					last->state != ASH_STEP_STATE(SKIPPED);
		} else if (!decided) {
			err = still_running(a, id, op ? op->waiting : err.message);
		}
		ash_pb_free(op);
		if (decided)
			break;
	} while (cli_pause(a));
	return err;
}

static struct ash_error run_operation(const struct cli_args *a, const Pb__Device *old, char *path,
				      uint64_t *ret_id, bool *ret_draining)
{
	Pb__CmdOperation c = PB__CMD_OPERATION__INIT;
	struct ash_error err;
	Pb__Reply *reply;

	c.op = PB__OPERATION_OP__OPERATION_REPLACE_DEVICE;
	c.device = old->id;
	c.path = path;
	c.force = cli_given(a, "force");
	reply = cli_change(a, PB__COMMAND__C_OPERATION, &c, &err);
	if (reply)
		err = await_decision(a, reply->admin->id, ret_id, ret_draining);
	ash_pb_free(reply);
	return err;
}

static struct ash_error find_disk(const struct cli_args *a, const char *sds, char path[PATH_TEXT])
{
	const char *serial = cli_text(a, "disk");
	struct ash_error err;
	cli_auto_reply Pb__Reply *reply = cli_agents(a, true, &err);
	const Pb__AgentStatus *s = reply ? cli_agent_of_sds(reply->query, sds) : NULL;
	struct cli_disk found = {0};

	if (s && s->connected)
		err = cli_disk_find(reply->query, s, serial, &found);
	if (found.disk) {
		snprintf(path, PATH_TEXT, "%s", found.disk->path);
		return cli_disk_check_free(a, found.server->agent, found.disk);
	}
	if (ash_failed(&err))
		return err;
	return ash_error_make(
		ASH_E_NOT_FOUND,
		"no agent reports the disk %.63s for SDS \"%s\"; see `ashlar disk list`", serial,
		sds);
}

static struct ash_error start(const struct cli_args *given, const Pb__Map *map,
			      const Pb__Device *old, uint64_t *ret_id, bool *ret_draining)
{
	struct cli_args copy = *given, *a = &copy;
	struct ash_error err = ash_error_ok();
	char path[PATH_TEXT];

	if (cli_given(a, "disk"))
		err = find_disk(a, cli_sds_name(map, old->sds), path);
	else if (map->system->features & ASH_GATE_AGENTS)
		err = cli_disk_confirm_path(a, cli_sds_name(map, old->sds), cli_text(a, "path"));
	if (ash_failed(&err))
		return err;
	if (!(map->system->features & ASH_GATE_SERVERS))
		return take_steps(a, map, old, ret_id, ret_draining);
	return run_operation(a, old, cli_given(a, "disk") ? path : cli_text(a, "path"), ret_id,
			     ret_draining);
}

int cli_device_replace(const struct cli_args *a)
{
	const char *name = cli_text(a, "device");
	struct ash_error err = ash_error_make(ASH_E_USAGE, "give either --path or --disk");
	Pb__Reply *reply = cli_given(a, "path") == cli_given(a, "disk")
				   ? NULL
				   : cli_query_layout(a, "map", &err);
	Pb__AdminReply added = PB__ADMIN_REPLY__INIT;
	Pb__Reply outcome = {.r_case = PB__REPLY__R_ADMIN, .admin = &added};
	const Pb__Device *old = NULL;
	bool draining = false;
	char text[500];

	for (size_t i = 0; reply && i < reply->query->map->n_devices; i++)
		if (!strcmp(reply->query->map->devices[i]->name, name))
			old = reply->query->map->devices[i];
	if (old)
		err = start(a, reply->query->map, old, &added.id, &draining);
	else if (reply)
		err = ash_error_make(ASH_E_NOT_FOUND,
				     "there is no device \"%s\"; see `ashlar device list`", name);
	ash_pb_free(reply);
	if (ash_failed(&err))
		return cli_fail(a, &err);
	if (draining)
		added.note =
			(char *)"keep the old disk until `ashlar device list` no longer shows it";
	snprintf(text, sizeof(text), "device \"%s\" %s replaced by %s", name,
		 draining ? "is being" : "was",
		 cli_text(a, cli_given(a, "disk") ? "disk" : "path"));
	return cli_show_change(a, &outcome, text);
}
