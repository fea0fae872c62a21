// SPDX-License-Identifier: MIT
/* ashlar server replace: the new server's disks for the old one's devices. */
#include "cli/core/terminal.h"
#include "cli/objects/operation.h"
#include "cli/server/disks.h"
#include "common/attr/field.h"
#include "common/base/size.h"

static const Pb__Daemon *sds_of(const Pb__QueryReply *q, const char *server)
{
	for (size_t i = 0; i < q->n_servers; i++)
		for (size_t k = 0; k < q->servers[i]->n_daemons; k++)
			if (!strcmp(q->servers[i]->name, server) &&
			    q->servers[i]->daemons[k]->kind == PB__DAEMON_KIND__DAEMON_SDS)
				return q->servers[i]->daemons[k];
	return NULL;
}

/* @choice: a pb.DiskChoice or pb.CacheChoice, with the path @text. */
static struct ash_error resolve(struct cli_args *a, const Pb__QueryReply *agents, const char *sds,
				void *choice, const char *text)
{
	struct cli_disk found = {0};
	struct ash_error err;

	if (*text == '/')
		return cli_given(a, "dry-run") ? ash_error_ok()
					       : cli_disk_confirm_path(a, sds, text);
	err = cli_disk_find(agents, cli_agent_of_sds(agents, sds), text, &found);
	if (!found.disk)
		return err;
	ash_field_add_text(ash_field_make(choice, "path"), found.disk->path);
	return cli_disk_check_free(a, found.server->agent, found.disk);
}

static bool has_successor(const Pb__CmdOperation *c, const Pb__Device *dev)
{
	for (size_t i = 0; i < c->n_new_disks + c->n_moved_disks; i++)
		if (!strcmp((i < c->n_new_disks ? c->new_disks[i]
						: c->moved_disks[i - c->n_new_disks])
				    ->name,
			    dev->name))
			return true;
	return false;
}

static bool is_taken(const Pb__CmdOperation *c, const Pb__Disk *disk)
{
	for (size_t i = 0; i < c->n_new_disks; i++)
		if (ash_disk_is_at(disk, c->new_disks[i]->path))
			return true;
	for (size_t i = 0; i < c->n_new_caches; i++)
		if (ash_disk_is_at(disk, c->new_caches[i]->path))
			return true;
	return false;
}

/* The smallest free disk of the same medium that is no smaller. */
static const Pb__Disk *best_for(const Pb__CmdOperation *c, const Pb__Inventory *inventory,
				const Pb__Device *dev)
{
	const Pb__Disk *best = NULL;

	for (size_t i = 0; i < inventory->n_disks; i++) {
		const Pb__Disk *disk = inventory->disks[i];

		if (ash_disk_is_addable(disk) && !is_taken(c, disk) && disk->size >= dev->size &&
		    cli_disk_is_like(disk, dev) && (!best || disk->size < best->size))
			best = disk;
	}
	return best;
}

static struct ash_error match(struct cli_args *a, Pb__CmdOperation *c, uint64_t old_sds,
			      const Pb__AgentStatus *heir)
{
	struct ash_error err;
	cli_auto_reply Pb__Reply *reply = cli_query_layout(a, "map", &err);
	size_t given = c->n_new_disks;
	char size[32];

	for (size_t i = 0; reply && i < reply->query->map->n_devices; i++) {
		const Pb__Device *dev = reply->query->map->devices[i];
		const Pb__Disk *disk;
		void *choice;

		if (dev->sds != old_sds || has_successor(c, dev))
			continue;
		disk = best_for(c, heir->inventory, dev);
		if (!disk) {
			fprintf(stderr, "%s: no free disk has its medium and size\n", dev->name);
			continue;
		}
		choice = ash_field_add_message(ash_field_make(c, "new_disks"));
		ash_field_add_text(ash_field_make(choice, "name"), dev->name);
		ash_field_add_text(ash_field_make(choice, "path"), disk->path);
		fprintf(stderr, "%s: %s:%s, %s, %s\n", dev->name, heir->agent->name, disk->name,
			*disk->serial ? disk->serial : "no serial number",
			ash_size_format(disk->size, size, sizeof(size)));
	}
	if (c->n_new_disks > given && !cli_given(a, "free-disks") && !c->dry_run &&
	    !cli_ask_yes("Format these disks in place of the devices?"))
		while (c->n_new_disks > given)
			ash_pb_free(c->new_disks[--c->n_new_disks]);
	a->deadline_ms = cli_now_ms() + a->timeout_ms;
	return err;
}

struct ash_error cli_choose_successors(struct cli_args *a, Pb__CmdOperation *c)
{
	struct ash_error err;
	cli_auto_reply Pb__Reply *servers = cli_query_recent(a, "servers", &err);
	cli_auto_reply Pb__Reply *agents = servers ? cli_agents(a, true, &err) : NULL;
	const Pb__Daemon *old = agents ? sds_of(servers->query, c->old_name) : NULL;
	const Pb__Daemon *new = old ? sds_of(servers->query, c->new_name) : NULL;
	const Pb__AgentStatus *heir = new ? cli_agent_of_sds(agents->query, new->name) : NULL;

	if (!heir || !heir->inventory) /* the MDM says what is missing */
		return err.code == ASH_E_UNREACHABLE ? err : ash_error_ok();
	for (size_t i = 0; i < c->n_new_disks && !ash_failed(&err); i++)
		err = resolve(a, agents->query, new->name, c->new_disks[i], c->new_disks[i]->path);
	for (size_t i = 0; i < c->n_new_caches && !ash_failed(&err); i++)
		err = resolve(a, agents->query, new->name, c->new_caches[i],
			      c->new_caches[i]->path);
	if (!ash_failed(&err) &&
	    (cli_given(a, "free-disks") || (!c->n_new_disks && cli_is_interactive(a))))
		err = match(a, c, old->id, heir);
	return err;
}
