// SPDX-License-Identifier: MIT
/* ashlar device replace: the steps of the console's Replace. */
#include "cli/objects/device_replace.h"

#include <stdio.h>
#include <string.h>

#include "common/base/pb.h"
#include "common/map/media.h"
#include "common/map/replication.h"

const struct cli_opt cli_device_replace_opts[] = {
	{CLI_SUBJECT("device", "device to replace")},
	{.name = "path",
	 .type = CLI_TEXT,
	 .arg = "PATH",
	 .help = "the new disk, in the same server",
	 .required = true},
	{CLI_FORCE("overwrite an existing file system or other signature")},
	{CLI_WAIT(CLI_GOAL_REMOVED, "wait until the old device is drained and removed")},
	{0},
};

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

/* A generated name, such as sds1-d2, says nothing about the disk's place. */
static bool has_chosen_name(const Pb__Device *dev, const Pb__Map *map)
{
	const Pb__Sds *sds = ASH_PB_FIND(map, sdss, id, dev->sds);
	const char *suffix = strrchr(dev->name, '-');

	return !sds || !suffix || suffix != dev->name + strlen(sds->name) ||
	       strncmp(dev->name, sds->name, strlen(sds->name)) != 0 || suffix[1] != 'd' ||
	       !suffix[2] || suffix[2 + strspn(suffix + 2, "0123456789")];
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

/* The old device has to go first, and undrained. The MDM refuses if a PG still needs it. */
static struct ash_error check_same_path(const Pb__Device *old)
{
	if (old->state == PB__DEVICE_STATE__DEVICE_UP)
		return ash_error_make(
			ASH_E_STATE,
			"device \"%s\" still works at this path; run `ashlar device remove "
			"%s --wait`, then exchange the disk and add it",
			old->name, old->name);
	if (old->state != PB__DEVICE_STATE__DEVICE_FAILED && !*old->out)
		return ash_error_make(
			ASH_E_STATE,
			"device \"%s\" has not failed, and may hold current data; bring "
			"it or its server back, or remove it first",
			old->name);
	return ash_error_ok();
}

static struct ash_error replace(const struct cli_args *a, const Pb__Device *old, uint64_t *ret_id,
				bool *ret_draining)
{
	bool same_path = !strcmp(old->path, cli_text(a, "path"));
	struct ash_error err = same_path ? check_same_path(old) : ash_error_ok();

	if (ash_device_lacks_cache(old))
		return ash_error_make(
			ASH_E_STATE,
			"the disk of device \"%s\" is sound, but its write-back cache has "
			"failed; see `ashlar status`",
			old->name);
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

int cli_device_replace(const struct cli_args *a)
{
	const char *name = cli_text(a, "device");
	struct ash_error err;
	Pb__Reply *reply = cli_query(a, "map", &err);
	Pb__AdminReply added = PB__ADMIN_REPLY__INIT;
	Pb__Reply outcome = {.r_case = PB__REPLY__R_ADMIN, .admin = &added};
	const Pb__Device *old = NULL;
	bool draining = false;
	char text[500];

	for (size_t i = 0; reply && i < reply->query->map->n_devices; i++)
		if (!strcmp(reply->query->map->devices[i]->name, name))
			old = reply->query->map->devices[i];
	if (old)
		err = replace(a, old, &added.id, &draining);
	else if (reply)
		err = ash_error_make(ASH_E_NOT_FOUND,
				     "there is no device \"%s\"; see `ashlar device list`", name);
	if (old && !ash_failed(&err) && has_chosen_name(old, reply->query->map))
		err = pass_name_on(a, old, added.id);
	ash_pb_free(reply);
	if (ash_failed(&err))
		return cli_fail(a, &err);
	if (draining)
		added.note =
			(char *)"keep the old disk until `ashlar device list` no longer shows it";
	snprintf(text, sizeof(text), "device \"%s\" %s replaced by %s", name,
		 draining ? "is being" : "was", cli_text(a, "path"));
	return cli_show_change(a, &outcome, text);
}
