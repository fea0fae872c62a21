// SPDX-License-Identifier: MIT
/* The servers' inventories as administrators see them, and the warnings that follow from them. */
#include <stdio.h>

#include "common/base/clean.h"
#include "common/base/disk_serial.h"
#include "common/map/agents/disks.h"
#include "mdm/core/control/agents/agents.h"
#include "mdm/core/control/agents/server_health.h"
#include "mdm/core/control/agents/servers.h"
#include "mdm/core/state/agents/operations.h"
#include "mdm/core/state/reasons.h"
#include "mdm/core/state/security/security.h"

#define STOPPED_MS 30000 /* the agent may start before the other services */

/* A disk that lacks only a serial number can be added, so any other reason replaces that one. */
static void refuse(Pb__Disk *disk, const char *reason, const char *detail)
{
	if (!ash_disk_is_addable(disk))
		return;
	mdm_set_string(&disk->reason, reason);
	mdm_set_string(&disk->detail, detail);
}

/* The agent reads its disks only now and then, so it may not have seen a new label yet. */
static void refuse_devices(const struct mdm_state *st, const Pb__Sds *sds, Pb__Disk *disk)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->sds == sds->id && !strcmp(dev->path, disk->path))
			refuse(disk, "ashlar",
			       dev->state == PB__DEVICE_STATE__DEVICE_FAILED
				       ? "has the path of a failed device; give that path to "
					 "`ashlar device replace --path`"
				       : "is a device");
}

/* Daemons may have been renamed since they were recorded, and optional ones revoked. */
static void update_names(const struct mdm_state *st, Pb__Agent *copy)
{
	for (size_t i = copy->n_daemons; i-- > 0;) {
		Pb__AgentDaemon *d = copy->daemons[i];
		bool optional = ash_agent_role_is_optional(d->role);
		const Pb__Credential *holder =
			optional ? mdm_daemon_credential(st, d) : mdm_valid_credential(st, &d->key);

		if (holder && !holder->revoked) {
			mdm_set_string(&d->name, mdm_credential_name(st, holder));
		} else if (optional && !d->pending) {
			copy->daemons[i] = copy->daemons[--copy->n_daemons];
			ash_pb_free(d);
		}
	}
}

static void judge_disks(const struct mdm_state *st, const Pb__AgentStatus *s)
{
	const Pb__Sds *sds = mdm_agent_object(st, s->agent, ASH_AGENT_ROLE(SDS));

	for (size_t i = 0; s->inventory && i < s->inventory->n_disks; i++) {
		Pb__Disk *disk = s->inventory->disks[i];
		char text[ASH_DISK_CONDITION_TEXT];

		disk->excluded = mdm_disk_is_excluded(st, s->agent, disk);
		if (disk->excluded)
			refuse(disk, "excluded", "excluded by an administrator");
		if (ash_disk_is_failing(disk))
			refuse(disk, "failing", "predicts its failure");
		if (ash_disk_condition(disk, text) == PB__DISK_CONDITION__DISK_BAD_SECTORS)
			refuse(disk, "bad-sectors", text);
		if (sds && ash_disk_is_addable(disk))
			refuse_devices(st, sds, disk);
	}
}

struct sighting {
	Pb__Disk *disk;
	size_t server;
};

static int by_serial(const void *a, const void *b)
{
	return ash_disk_serial_compare(((const struct sighting *)a)->disk->serial,
				       ((const struct sighting *)b)->disk->serial);
}

/*
 * A disk that two servers see is shared, and may be in use by a third. Within one server, its
 * agent tells siblings from several paths to one disk.
 */
static void refuse_duplicates(const Pb__QueryReply *q)
{
	ash_auto_free struct sighting *all = NULL;
	size_t count = 0;

	for (size_t i = 0; i < q->n_agents; i++) {
		const Pb__Inventory *inventory = q->agents[i]->inventory;

		if (!inventory)
			continue;
		all = ash_xrealloc(all, (count + inventory->n_disks + 1) * sizeof(*all));
		for (size_t k = 0; k < inventory->n_disks; k++)
			all[count++] = (struct sighting){inventory->disks[k], i};
	}
	if (count)
		qsort(all, count, sizeof(*all), by_serial);
	for (size_t first = 0, end = 0; first < count; first = end) {
		bool shared = false;

		for (; end < count && !by_serial(&all[first], &all[end]); end++)
			shared |= all[end].server != all[first].server;
		for (size_t i = first; shared && i < end; i++) {
			if (!ash_disk_is_anonymous(all[i].disk))
				refuse(all[i].disk, "duplicate-serial",
				       "another disk in the cluster has its serial number");
			else if (*all[i].disk->serial)
				refuse(all[i].disk, "no-serial", "has no serial number of its own");
		}
	}
}

static uint64_t backup_time(const struct agent_link *link)
{
	return link->backup ? link->backup->header->taken_unix_ms : 0;
}

Pb__AgentStatus *agent_status(struct mdm_service *svc, const Pb__Agent *agent)
{
	struct agent_link *link = agent_link(svc, agent);
	Pb__AgentStatus s = PB__AGENT_STATUS__INIT, *copy;
	struct ash_error failure;

	s.agent = (Pb__Agent *)agent;
	if (svc_serves(svc)) {
		s.connected = agent_is_connected(svc, agent);
		s.version = link->version;
		s.inventory = link->inventory;
		s.mdm_backup_unix_ms = backup_time(link);
		failure = server_health_check_services(svc, agent);
		s.cause = ASH_CAUSE_OTHER;
		s.problem = host_roles_problem(svc, agent, &s.failed_roles)
				    ?: *link->problem ? link->problem
						      : failure.message;
	}
	if (s.inventory)
		s.inventory_age_s = (svc_now(svc) - link->inventory_ns) / (1000 * SVC_MS);
	copy = ash_pb_clone(&s);
	update_names(svc->st, copy->agent);
	return copy;
}

void agents_list(struct mdm_service *svc, Pb__QueryReply *q)
{
	q->mdm_count = mdm_agents(svc->st)->mdm_count;
	q->agents = ash_xcalloc(mdm_agents(svc->st)->n_agents + 1, sizeof(void *));
	MDM_EACH_AGENT(svc->st, agent) {
		if (!mdm_valid_credential(svc->st, &agent->key))
			continue;
		q->agents[q->n_agents] = agent_status(svc, agent);
		judge_disks(svc->st, q->agents[q->n_agents++]);
	}
	refuse_duplicates(q);
}

static void warn_of_path(const struct mdm_state *st, Pb__QueryReply *q, const Pb__Sds *sds,
			 const Pb__Inventory *inventory)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const Pb__Disk *found = NULL;
		unsigned labels = 0;

		if (dev->sds != sds->id || dev->state != PB__DEVICE_STATE__DEVICE_DOWN)
			continue;
		for (size_t i = 0; i < inventory->n_disks; i++)
			if (mdm_bytes_equal(&inventory->disks[i]->device_uuid, &dev->uuid) &&
			    !labels++)
				found = inventory->disks[i];
		if (labels == 1 && strcmp(found->path, dev->path) != 0)
			mdm_reason_add(q, MDM_WARNING, "DISK_PATH_CHANGED", "device", dev->name,
				       "the disk of device \"%s\" is at another path; run `ashlar "
				       "device move %s --sds %s --path %.255s`",
				       dev->name, dev->name, sds->name, found->path);
	}
}

static bool has_partner(const struct mdm_state *st, const Pb__Agent *joiner)
{
	MDM_EACH_AGENT(st, agent)
		if (agent != joiner && mdm_agent_awaits(st, ASH_ID_MDM, agent->name))
			return true;
	MDM_EACH_UNFINISHED(st, op)
		if (op->kind == ASH_PROCEDURE(SERVER_REPLACEMENT))
			return true;
	return false;
}

static bool has_member_at(const struct mdm_state *st, const char *ip)
{
	char host[ASH_ADDRESS_TEXT];

	MDM_EACH(st, PB__KIND__KIND_MDM, Pb__MdmMember, m)
		if (!strcmp(census_host_of(m->client_address, host), ip))
			return true;
	return false;
}

/* An MDM that a cancelled replacement or a withdrawn assignment has left behind. */
static struct ash_error check_stray_mdm(const struct mdm_state *st, const Pb__Agent *agent,
					const Pb__Inventory *inventory)
{
	const Pb__AgentDaemon *d = ash_agent_daemon(agent, ASH_AGENT_ROLE(MDM));
	const Pb__AgentService *s = ash_agent_service(inventory, ASH_AGENT_ROLE(MDM));

	if (d && d->pending && d->key.len && !has_partner(st, agent) &&
	    !mdm_agent_object(st, agent, ASH_AGENT_ROLE(MDM)))
		return ash_error_make(
			ASH_E_STATE,
			"its MDM has enrolled, but is no member; it joins with the "
			"next server that is accepted, or in a replacement by this one. To drop it, "
			"disable ashlar-mdm there, and run `ashlar security revoke --kind mdm --name %s`",
			d->name);
	if (!d && s && s->running && !agent->adopted && agent->mdm_eligible && !agent->mdm_vacant &&
	    !has_member_at(st, agent->address))
		return ash_error_make(ASH_E_STATE,
				      "its ashlar-mdm is no member; stop and disable it");
	return ash_error_ok();
}

static struct ash_error find_problem(struct mdm_service *svc, const Pb__Agent *agent)
{
	const struct agent_link *link = agent_link(svc, agent);
	struct ash_error err;
	const char *setup;
	uint32_t roles;

	if (*link->problem || (link->inventory && *link->inventory->error))
		return ash_error_make(ASH_E_STATE, "%s",
				      *link->problem ? link->problem : link->inventory->error);
	setup = host_roles_problem(svc, agent, &roles);
	if (setup)
		return ash_error_make(ASH_E_STATE, "%s", setup);
	err = server_health_check_services(svc, agent);
	if (ash_failed(&err))
		return err;
	for (unsigned role = 0; role < ASH_AGENT_ROLES; role++)
		if (link->stopped_ns[role] &&
		    link->inventory_ns >= link->stopped_ns[role] + STOPPED_MS * SVC_MS)
			return ash_error_make(ASH_E_STATE,
					      "ashlar-%s is enabled, but not running; see its log",
					      ash_agent_role_name(role));
	err = agent_check_address(svc->st, agent);
	return ash_failed(&err) ? err : check_stray_mdm(svc->st, agent, link->inventory);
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
	named.client = agent->client;
	s.agent = &named;
	s.connected = connected;
	s.inventory = inventory ? &health : NULL;
	health.module = inventory ? inventory->module : NULL;
	if (health.module)
		health.version = inventory->version;
	health.state_bytes = inventory ? inventory->state_bytes : 0;
	health.state_free_bytes = inventory ? inventory->state_free_bytes : 0;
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
	bool has_device_down = false;

	if (!svc_serves(svc))
		return;
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		has_device_down |= dev->state == PB__DEVICE_STATE__DEVICE_DOWN;
	MDM_EACH_AGENT(svc->st, agent) {
		const Pb__Inventory *inventory;
		struct ash_error problem;
		const Pb__Sds *sds;

		if (!mdm_agent_is_active(svc->st, agent))
			continue;
		inventory = agent_inventory(svc, agent);
		sds = mdm_agent_object(svc->st, agent, ASH_AGENT_ROLE(SDS));
		problem = find_problem(svc, agent);
		if (agent_is_down(svc, agent))
			mdm_reason_add(
				q, MDM_WARNING, "AGENT_DOWN", "server", agent->name,
				"the agent of %s \"%s\" is not connected, which does not "
				"affect I/O; start ashlar-agent there, or run `ashlar server "
				"forget %s`",
				ash_agent_noun(agent), agent->name, agent->name);
		else if (ash_failed(&problem))
			mdm_reason_add(q, MDM_WARNING, "AGENT_FAILING", "server", agent->name,
				       "%s \"%s\": %.400s", ash_agent_noun(agent), agent->name,
				       problem.message);
		if (inventory && sds && sds->up && has_device_down)
			warn_of_path(svc->st, q, sds, inventory);
		add_summary(q, agent, inventory, agent_is_connected(svc, agent));
	}
	server_health_warn(svc, q);
}
