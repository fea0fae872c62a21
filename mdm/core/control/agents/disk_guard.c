// SPDX-License-Identifier: MIT
#include "mdm/core/control/agents/disk_guard.h"

#include "common/base/disk_serial.h"
#include "common/map/agents/disks.h"

const Pb__Agent *disk_guard_agent(const struct mdm_state *st, uint64_t sds)
{
	const Pb__Sds *found = mdm_sds(st, sds);

	return found ? mdm_agent_of_daemon(st, ASH_AGENT_ROLE(SDS), found->name) : NULL;
}

const char *disk_guard_exclusion(const struct mdm_state *st, uint64_t sds)
{
	MDM_EACH_AGENT(st, agent) {
		const Pb__Sds *own =
			agent->n_excluded ? mdm_agent_object(st, agent, ASH_AGENT_ROLE(SDS)) : NULL;

		if (own && own->id == sds)
			return agent->excluded[0];
	}
	return NULL;
}

const Pb__Disk *disk_guard_find(struct mdm_service *svc, const struct disk_format *f)
{
	const Pb__Agent *agent = disk_guard_agent(svc->st, f->sds);

	return agent ? ash_disk_find(agent_inventory(svc, agent), f->path, f->disk_name) : NULL;
}

static bool is_seen_elsewhere(struct mdm_service *svc, const Pb__Inventory *own,
			      const Pb__Disk *disk)
{
	if (ash_disk_is_anonymous(disk))
		return false;
	MDM_EACH_AGENT(svc->st, agent) {
		const Pb__Inventory *other = agent->accepted ? agent_inventory(svc, agent) : NULL;

		for (size_t i = 0; other && other != own && i < other->n_disks; i++)
			if (!ash_disk_serial_compare(other->disks[i]->serial, disk->serial))
				return true;
	}
	return false;
}

static struct ash_error excluded(const Pb__Agent *agent, const Pb__Disk *disk)
{
	return ash_error_for(
		"path", ASH_E_IN_USE,
		"disk %.32s of server \"%s\" is excluded; to allow overwriting it, run `ashlar disk include %s:%.32s`",
		disk->name, agent->name, agent->name, disk->name);
}

/* The agent lists the disks below an array, a logical volume or a mapping, each after a space. */
static const Pb__Disk *find_excluded_below(struct mdm_service *svc, const Pb__Agent *agent,
					   const ProtobufCBinaryData *names)
{
	for (size_t i = 1; agent && names && i < names->len; i++) {
		const ProtobufCBinaryData rest = {names->len - i, names->data + i};
		const Pb__Disk *disk =
			names->data[i - 1] == ' '
				? ash_disk_find(agent_inventory(svc, agent), "", &rest)
				: NULL;

		if (disk && mdm_disk_is_excluded(svc->st, agent, disk))
			return disk;
	}
	return NULL;
}

struct ash_error disk_guard_format(struct mdm_service *svc, const struct disk_format *f)
{
	const Pb__Agent *agent = disk_guard_agent(svc->st, f->sds);
	const Pb__Disk *disk = disk_guard_find(svc, f);
	const Pb__Disk *below = find_excluded_below(svc, agent, f->disk_name);
	const char *unlocated = agent ? NULL : disk_guard_exclusion(svc->st, f->sds);

	if (unlocated)
		return ash_error_for(
			"path", ASH_E_STATE,
			"%.150s may be an excluded disk, and its server has no accepted agent to identify it; let the server join again, or run `ashlar disk include '%.63s'`",
			f->path, unlocated);
	if (below)
		return excluded(agent, below);
	if (!disk)
		return ash_error_ok();
	if (mdm_disk_is_excluded(svc->st, agent, disk))
		return excluded(agent, disk);
	if (f->blank && !ash_disk_is_addable(disk))
		return ash_error_for("path", ASH_E_IN_USE, "%.200s is no longer free: %.160s",
				     f->path, disk->detail);
	if (f->blank && is_seen_elsewhere(svc, agent_inventory(svc, agent), disk))
		return ash_error_for(
			"path", ASH_E_IN_USE,
			"%.200s is no longer free: another server has a disk with its serial number",
			f->path);
	if (!f->force && !strcmp(disk->reason, "open"))
		return ash_error_for(
			"path", ASH_E_IN_USE,
			"%.200s is %.100s; to overwrite it, add the device with --force", f->path,
			disk->detail);
	return ash_error_ok();
}

/* ---------------------------------------------------------------- wiping */

struct ash_error disk_guard_wipe(struct mdm_service *svc, const Pb__Agent *agent, uint64_t tag,
				 const Pb__Disk **ret_disk)
{
	/* A reinstalled server has no SDS until that has enrolled. */
	const Pb__Sds *own =
		mdm_agent_object(svc->st, agent, ASH_AGENT_ROLE(SDS))
			?: mdm_find_name(svc->st, PB__KIND__KIND_SDS, agent->name, 0, NULL);
	const Pb__Inventory *inventory = agent_inventory(svc, agent);
	const Pb__Disk *disk = NULL;
	Pb__Map map = PB__MAP__INIT;
	struct ash_error err;

	for (size_t i = 0; inventory && i < inventory->n_disks; i++)
		if (ash_disk_tag(inventory->disks[i]) == tag)
			disk = inventory->disks[i];
	if (!disk)
		return ash_error_make(
			ASH_E_STATE,
			"the disk has changed, or server \"%s\" has not reported it; see `ashlar disk list`",
			agent->name);
	if (mdm_disk_is_excluded(svc->st, agent, disk))
		return excluded(agent, disk);
	map.devices = (Pb__Device **)svc->st->table[PB__KIND__KIND_DEVICE].obj;
	map.n_devices = svc->st->table[PB__KIND__KIND_DEVICE].count;
	map.sdss = (Pb__Sds **)svc->st->table[PB__KIND__KIND_SDS].obj;
	map.n_sdss = svc->st->table[PB__KIND__KIND_SDS].count;
	err = ash_disk_check_wipe(&map, own, disk);
	if (!ash_failed(&err) && is_seen_elsewhere(svc, inventory, disk))
		err = ash_error_make(ASH_E_IN_USE,
				     "another server has a disk with its serial number");
	if (ash_failed(&err))
		ash_error_wrap(&err, "disk %.32s of server \"%s\" cannot be wiped: ", disk->name,
			       agent->name);
	else
		*ret_disk = disk;
	return err;
}
