// SPDX-License-Identifier: MIT
/* The servers' inventories as administrators see them, and the warnings that follow from them. */
#include <stdio.h>

#include "common/base/clean.h"
#include "mdm/core/control/agents.h"
#include "mdm/core/state/reasons.h"
#include "mdm/core/state/security.h"

#define DOWN_MS 90000 /* longer than an inspection with a disk that hangs */
#define WORN_PCT 90

static void refuse(Pb__Disk *disk, const char *reason, const char *detail)
{
	if (*disk->reason)
		return;
	mdm_set_string(&disk->reason, reason);
	mdm_set_string(&disk->detail, detail);
}

/* The agent reads its disks only now and then, so it may not have seen a new label yet. */
static void refuse_devices(const struct mdm_state *st, const Pb__Sds *sds, Pb__Disk *disk)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->sds == sds->id && !strcmp(dev->path, disk->path))
			refuse(disk, "ashlar", "is a device");
}

/* Daemons may have been renamed since they were recorded. */
static void update_names(const struct mdm_state *st, const Pb__Agent *copy)
{
	for (size_t i = 0; i < copy->n_daemons; i++) {
		const Pb__Credential *holder = mdm_valid_credential(st, &copy->daemons[i]->key);

		if (holder)
			mdm_set_string(&copy->daemons[i]->name, mdm_credential_name(st, holder));
	}
}

static void judge_disks(const struct mdm_state *st, const Pb__AgentStatus *s)
{
	const Pb__Sds *sds = mdm_agent_object(st, s->agent, ASH_AGENT_ROLE(SDS));

	for (size_t i = 0; s->inventory && i < s->inventory->n_disks; i++) {
		Pb__Disk *disk = s->inventory->disks[i];

		if (mdm_agent_excludes(s->agent, disk))
			refuse(disk, "excluded", "excluded by an administrator");
		if (ash_disk_is_failing(disk))
			refuse(disk, "failing", "predicts its failure");
		if (sds && !*disk->reason)
			refuse_devices(st, sds, disk);
	}
}

static int by_serial(const void *a, const void *b)
{
	return strcmp((*(Pb__Disk *const *)a)->serial, (*(Pb__Disk *const *)b)->serial);
}

/* A disk that two servers see is shared, and may be in use by a third. */
static void refuse_duplicates(const Pb__QueryReply *q)
{
	ash_auto_free Pb__Disk **all = NULL;
	size_t count = 0;

	for (size_t i = 0; i < q->n_agents; i++) {
		const Pb__Inventory *inventory = q->agents[i]->inventory;

		for (size_t k = 0; inventory && k < inventory->n_disks; k++) {
			all = mdm_list_grow(all, count);
			all[count++] = inventory->disks[k];
		}
	}
	if (count)
		qsort(all, count, sizeof(void *), by_serial);
	for (size_t i = 0; i < count; i++)
		if ((i && !by_serial(&all[i - 1], &all[i])) ||
		    (i + 1 < count && !by_serial(&all[i], &all[i + 1])))
			refuse(all[i], "duplicate-serial",
			       "another disk in the cluster has its serial number");
}

void agents_list(struct mdm_service *svc, Pb__QueryReply *q)
{
	q->mdm_count = mdm_agents(svc->st)->mdm_count;
	q->agents = ash_xcalloc(mdm_agents(svc->st)->n_agents + 1, sizeof(void *));
	MDM_EACH_AGENT(svc->st, agent) {
		struct agent_link *link = agent_link(svc, agent);
		Pb__AgentStatus s = PB__AGENT_STATUS__INIT;

		if (!mdm_valid_credential(svc->st, &agent->key))
			continue;
		s.agent = agent;
		if (svc_serves(svc)) {
			s.connected = agent_is_connected(svc, agent);
			s.version = link->version;
			s.inventory = link->inventory;
			s.problem = link->problem;
		}
		if (s.inventory)
			s.inventory_age_s = (svc_now(svc) - link->inventory_ns) / (1000 * SVC_MS);
		q->agents[q->n_agents] = ash_pb_clone(&s);
		update_names(svc->st, q->agents[q->n_agents]->agent);
		judge_disks(svc->st, q->agents[q->n_agents++]);
	}
	refuse_duplicates(q);
}

/* Serial numbers identify the disks, so that each has a reason of its own. */
static void warn_of_disk(Pb__QueryReply *q, const Pb__Agent *agent, const Pb__Disk *disk)
{
	char object[160];

	if (!disk->smart || mdm_agent_excludes(agent, disk))
		return;
	snprintf(object, sizeof(object), "%s/%.63s", agent->name,
		 *disk->serial ? disk->serial : disk->name);
	if (ash_disk_is_failing(disk))
		mdm_reason_add(
			q, MDM_WARNING, "DISK_FAILING", "disk", object,
			"disk %.32s of server \"%s\" (serial number %.63s) is failing: %.100s; "
			"replace it",
			disk->name, agent->name, disk->serial, disk->smart->detail);
	else if (disk->smart->wear_pct >= WORN_PCT)
		mdm_reason_add(q, MDM_WARNING, "DISK_WORN", "disk", object,
			       "disk %.32s of server \"%s\" (serial number %.63s) has used %u%% of "
			       "its rated endurance; plan its replacement",
			       disk->name, agent->name, disk->serial, disk->smart->wear_pct);
}

/* What the gauges need. */
static void add_summary(Pb__QueryReply *q, const Pb__Agent *agent, const Pb__Inventory *inventory,
			bool connected)
{
	Pb__AgentStatus s = PB__AGENT_STATUS__INIT;
	Pb__Inventory health = PB__INVENTORY__INIT;
	Pb__Agent named = PB__AGENT__INIT;

	named.name = agent->name;
	named.accepted = true;
	s.agent = &named;
	s.connected = connected;
	s.inventory = inventory ? &health : NULL;
	q->agents = mdm_list_grow(q->agents, q->n_agents);
	q->agents[q->n_agents++] = ash_pb_clone(&s);
	for (size_t i = 0; inventory && i < inventory->n_disks; i++) {
		Pb__Inventory *copy = q->agents[q->n_agents - 1]->inventory;
		Pb__Disk disk = PB__DISK__INIT;

		disk.smart = inventory->disks[i]->smart;
		if (!disk.smart || !disk.smart->health ||
		    mdm_agent_excludes(agent, inventory->disks[i]))
			continue;
		copy->disks = mdm_list_grow(copy->disks, copy->n_disks);
		copy->disks[copy->n_disks++] = ash_pb_clone(&disk);
	}
}

void agents_health(struct mdm_service *svc, Pb__QueryReply *q)
{
	if (!svc_serves(svc))
		return;
	MDM_EACH_AGENT(svc->st, agent) {
		const struct agent_link *link = agent_link(svc, agent);
		uint64_t last_ns = link->heard_ns ? link->heard_ns : svc->agents->since_ns;
		const Pb__Inventory *inventory = link->inventory;

		if (!mdm_agent_is_active(svc->st, agent))
			continue;
		if (svc_now(svc) >= last_ns + DOWN_MS * SVC_MS && !agent_is_connected(svc, agent))
			mdm_reason_add(
				q, MDM_WARNING, "AGENT_DOWN", "server", agent->name,
				"the agent of server \"%s\" is not connected, which does not "
				"affect I/O; start ashlar-agent there, or run `ashlar server "
				"forget %s`",
				agent->name, agent->name);
		else if (*link->problem || (inventory && *inventory->error))
			mdm_reason_add(q, MDM_WARNING, "AGENT_FAILING", "server", agent->name,
				       "server \"%s\": %.400s", agent->name,
				       *link->problem ? link->problem : inventory->error);
		for (size_t i = 0; inventory && i < inventory->n_disks; i++)
			warn_of_disk(q, agent, inventory->disks[i]);
		add_summary(q, agent, inventory, agent_is_connected(svc, agent));
	}
}
