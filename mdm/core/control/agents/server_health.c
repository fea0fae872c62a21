// SPDX-License-Identifier: MIT
#include "mdm/core/control/agents/server_health.h"

#include <inttypes.h>

#include "common/base/size.h"
#include "common/map/agents/disks.h"
#include "mdm/core/control/agents/servers.h"
#include "mdm/core/state/agents/operations.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/members.h"
#include "mdm/core/state/reasons.h"

#define CONDITION(name) PB__DISK_CONDITION__DISK_##name
#define DAY_S UINT64_C(86400)
#define CERTIFICATE_WARNING_S (30 * DAY_S)

/* ---------------------------------------------------------------- disks */

static const char *code_of(Pb__DiskCondition condition)
{
	if (condition == CONDITION(FAILING))
		return "DISK_FAILING";
	return condition == CONDITION(BAD_SECTORS) ? "DISK_BAD_SECTORS" : "DISK_WORN";
}

/*
 * The label decides, then the path: a new device has a label that the agent has not read yet. A
 * serial number alone is the last resort, since some enclosures give all disks the same.
 */
static const Pb__Disk *disk_of(const Pb__Inventory *inventory, const Pb__Device *dev)
{
	const Pb__Disk *best = NULL;
	int best_rank = -1;

	for (size_t i = 0; i < inventory->n_disks; i++) {
		const Pb__Disk *disk = inventory->disks[i];
		int rank = (disk->device_uuid.len ? 2 : 0) + ash_disk_is_at(disk, dev->path);

		if (rank > best_rank && ash_disk_holds(disk, dev)) {
			best = disk;
			best_rank = rank;
		}
	}
	return best;
}

/* The inverse of disk_of(), among the server's own devices. */
static const Pb__Device *device_on(const struct mdm_state *st, const Pb__Agent *agent,
				   const Pb__Inventory *inventory, const Pb__Disk *disk)
{
	const Pb__Sds *sds = mdm_agent_object(st, agent, ASH_AGENT_ROLE(SDS));

	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (sds && dev->sds == sds->id && disk_of(inventory, dev) == disk)
			return dev;
	return NULL;
}

static struct ash_error describe(const char *server, const Pb__Disk *disk, const Pb__Device *dev,
				 const char *finding)
{
	char advice[200] = "replace it";

	if (dev)
		snprintf(advice, sizeof(advice),
			 "insert a new disk, and run `ashlar device replace %s --disk SERIAL`",
			 dev->name);
	return ash_error_make(ASH_E_STATE,
			      "disk %.32s of server \"%s\" (serial number %.63s%s%s) %.130s; %s",
			      disk->name, server, *disk->serial ? disk->serial : "unknown",
			      dev ? ", device " : "", dev ? dev->name : "", finding, advice);
}

static bool record_device(struct mdm_service *svc, const Pb__Agent *agent, const Pb__Disk *disk,
			  const Pb__Device *dev)
{
	Pb__CmdDiskCondition c = PB__CMD_DISK_CONDITION__INIT;
	char finding[ASH_DISK_CONDITION_TEXT] = "", object[80];
	Pb__Command cmd = PB__COMMAND__INIT;

	if (!mdm_agent_excludes(agent, disk)) {
		c.condition = ash_disk_condition(disk, finding);
		if (!(disk->smart && disk->smart->health) && c.condition <= dev->disk_condition)
			return false;
	}
	if (c.condition == dev->disk_condition && !strcmp(finding, dev->disk_detail))
		return false;
	if (c.condition > dev->disk_condition) {
		struct ash_error text = describe(agent->name, disk, dev, finding);

		snprintf(object, sizeof(object), "device:%s", dev->name);
		proposer_raise(svc, PROPOSER_EVENT, PB__SEVERITY__SEV_WARNING, "DISK_DETERIORATED",
			       object, text.message);
	}
	c.device = dev->id;
	c.detail = finding;
	cmd.c_case = PB__COMMAND__C_DISK_CONDITION;
	cmd.disk_condition = &c;
	proposer_submit(svc, PROPOSER_AGENTS, &cmd, NULL, NULL);
	return true;
}

static bool record_server(struct mdm_service *svc, const Pb__Agent *agent,
			  const Pb__Inventory *inventory)
{
	const Pb__Sds *sds = mdm_agent_object(svc->st, agent, ASH_AGENT_ROLE(SDS));

	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const Pb__Disk *disk = sds && dev->sds == sds->id ? disk_of(inventory, dev) : NULL;

		if (disk && record_device(svc, agent, disk, dev))
			return true;
	}
	return false;
}

bool server_health_record(struct mdm_service *svc)
{
	struct svc_agents *all = agents_of(svc);
	uint64_t exclusions = 0;
	bool proposed = false;

	if (!mdm_gate_enabled(svc->st, ASH_GATE_UPKEEP))
		return false;
	MDM_EACH_AGENT(svc->st, agent)
		exclusions += agent->n_excluded;
	ash_list_each(it, &all->links) {
		struct agent_link *link = ash_container_of(it, struct agent_link, node);
		const Pb__Agent *agent;

		link->judged &= exclusions == all->exclusions;
		if (proposed || link->judged || !link->inventory)
			continue;
		agent = mdm_agent_by_key(svc->st, link->key);
		proposed = agent && record_server(svc, agent, link->inventory);
		link->judged = !proposed;
	}
	all->exclusions = exclusions;
	return proposed;
}

/* Serial numbers identify the disks, so that each has a reason of its own. */
static void warn_of_disk(const struct mdm_state *st, Pb__QueryReply *q, const Pb__Agent *agent,
			 const Pb__Inventory *inventory, const Pb__Disk *disk)
{
	char finding[ASH_DISK_CONDITION_TEXT], object[160];
	Pb__DiskCondition condition = ash_disk_condition(disk, finding);
	const Pb__Device *dev;
	struct ash_error text;

	if (!condition || mdm_agent_excludes(agent, disk))
		return;
	dev = device_on(st, agent, inventory, disk);
	text = describe(agent->name, disk, dev, finding);
	snprintf(object, sizeof(object), "%s/%.63s", agent->name,
		 *disk->serial ? disk->serial : disk->name);
	mdm_reason_add(q, MDM_WARNING, code_of(condition), "disk", object, "%s", text.message);
	q->reason_details[q->n_reason_details - 1]->device = dev ? dev->id : 0;
}

/* From its record, while no agent has a reading. */
static void warn_of_device(Pb__QueryReply *q, const Pb__Device *dev)
{
	for (size_t i = 0; i < q->n_reason_details; i++)
		if (q->reason_details[i]->device == dev->id)
			return;
	mdm_reason_add(
		q, MDM_WARNING, code_of(dev->disk_condition), "device", dev->name,
		"by its last reading, the disk of device \"%s\" %s; insert a new disk, and run `ashlar device replace %s --disk SERIAL`",
		dev->name, dev->disk_detail, dev->name);
	q->reason_details[q->n_reason_details - 1]->device = dev->id;
}

/* ---------------------------------------------------------------- servers */

static void warn_of_space(Pb__QueryReply *q, const Pb__Agent *agent, const Pb__Inventory *inventory)
{
	char left[32];

	if (ash_state_space_is_low(inventory->state_bytes, inventory->state_free_bytes))
		mdm_reason_add(
			q, MDM_WARNING, "SERVER_SPACE_LOW", "server", agent->name,
			"server \"%s\" has only %s free in /var/lib/ashlar, and its daemons cannot run once that is full; free some space",
			agent->name,
			ash_size_format(inventory->state_free_bytes, left, sizeof(left)));
}

static void warn_of_module(Pb__QueryReply *q, const Pb__Agent *agent,
			   const Pb__Inventory *inventory)
{
	const Pb__KernelModule *m = inventory->module;

	if (m && *m->kernels_without)
		mdm_reason_add(
			q, MDM_WARNING, "KERNEL_MODULE_MISSING", "server", agent->name,
			"%s \"%s\" has no kernel client for Linux %.200s, and would boot without its volumes; run `ashlar host check --role sdc` there",
			ash_agent_noun(agent), agent->name, m->kernels_without);
	else if (m && *m->failure)
		mdm_reason_add(q, MDM_WARNING, "KERNEL_MODULE_MISSING", "server", agent->name,
			       "%s \"%s\": %.400s", ash_agent_noun(agent), agent->name, m->failure);
	else if (m && ash_agent_module_is_outdated(inventory))
		mdm_reason_add(
			q, MDM_WARNING, "KERNEL_MODULE_OUTDATED", "server", agent->name,
			"%s \"%s\" still runs the kernel module of release %.48s, and has %.48s installed; reboot it when convenient",
			ash_agent_noun(agent), agent->name, m->loaded, inventory->version);
}

/* A server without the self-contained package has no revision. */
static bool releases_differ(const char *a, const char *b)
{
	size_t length = strcspn(a, "-");

	if (length != strcspn(b, "-") || strncmp(a, b, length) != 0)
		return true;
	return a[length] && b[length] && strcmp(a, b) != 0;
}

void server_health_warn(struct mdm_service *svc, Pb__QueryReply *q)
{
	bool compares = !mdm_operation_rolling(svc->st);
	const char *release = NULL, *example = NULL;

	MDM_EACH_AGENT(svc->st, agent) {
		const Pb__Inventory *inventory =
			mdm_agent_is_active(svc->st, agent) ? agent_inventory(svc, agent) : NULL;

		if (!inventory)
			continue;
		for (size_t i = 0; i < inventory->n_disks; i++)
			warn_of_disk(svc->st, q, agent, inventory, inventory->disks[i]);
		warn_of_space(q, agent, inventory);
		warn_of_module(q, agent, inventory);
		if (!compares || !*inventory->version ||
		    strstr(inventory->version, ASH_AGENT_NO_MODULE))
			continue;
		if (release && releases_differ(release, inventory->version)) {
			mdm_reason_add(
				q, MDM_WARNING, "RELEASES_MIXED", NULL, NULL,
				"server \"%s\" has release %.48s installed, and \"%s\" has %.48s; see `ashlar server agents`, and upgrade the older ones",
				example, release, agent->name, inventory->version);
			compares = false;
		}
		release = inventory->version;
		example = agent->name;
	}
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->disk_condition)
			warn_of_device(q, dev);
}

/* Warns of the gateways' certificates. q->servers must be set. */
static void server_health_certificates(struct mdm_service *svc, Pb__QueryReply *q)
{
	for (size_t i = 0; i < q->n_servers; i++) {
		SERVER_EACH(q->servers[i], GATEWAY, d) {
			uint64_t end_s = d->machine ? d->machine->certificate_expires_unix_s : 0;
			uint64_t now_s = svc_unix_ms(svc) / 1000;
			char when[48] = "has expired";

			if (!end_s || end_s > now_s + CERTIFICATE_WARNING_S)
				continue;
			if (end_s > now_s)
				snprintf(when, sizeof(when), "expires within %" PRIu64 " days",
					 (end_s - now_s) / DAY_S + 1);
			mdm_reason_add(
				q, MDM_WARNING, "GATEWAY_CERTIFICATE", "server",
				q->servers[i]->name,
				"the HTTPS certificate of the gateway on server \"%s\" %s; replace it, and restart ashlar-gateway",
				q->servers[i]->name, when);
		}
	}
}

/* ---------------------------------------------------------------- daemons */

struct ash_error server_health_blame_port(struct mdm_service *svc, const Pb__Agent *agent,
					  unsigned port)
{
	const Pb__AgentService *s =
		ash_agent_service(agent_inventory(svc, agent), ASH_AGENT_ROLE(MDM));

	if (!s || !s->running || !agent_is_connected(svc, agent))
		return ash_error_ok();
	return ash_error_make(
		ASH_E_UNREACHABLE,
		"server \"%s\" runs its MDM, but port %u of %s cannot be reached from \"%s\"; check its firewall",
		agent->name, port, agent->address,
		mdm_name(svc->st, PB__KIND__KIND_MDM, svc->own_id));
}

/* Raft has added it, and has not heard from it. */
static bool is_silent_joiner(struct mdm_service *svc, const Pb__MdmMember *m)
{
	struct mdm_peer peer[MEMBERS_PEERS_MAX];
	size_t peers =
		m && svc->port->peers ? svc->port->peers(svc->port, peer, MEMBERS_PEERS_MAX) : 0;

	for (size_t i = 0; i < peers; i++)
		if (peer[i].id == m->id)
			return peer[i].part != MDM_PART_VOTES && !peer[i].recent;
	return false;
}

/* An inventory can be a minute old, and the cluster may know better. */
static bool has_recovered(struct mdm_service *svc, const Pb__Agent *agent, Pb__AgentRole role)
{
	const void *object = mdm_agent_object(svc->st, agent, role);

	return object && (role == ASH_AGENT_ROLE(SDS) ? ((const Pb__Sds *)object)->up
						      : census_mdm_is_up(svc, object));
}

static struct ash_error check_service(struct mdm_service *svc, const Pb__Agent *agent,
				      const Pb__Inventory *inventory, Pb__AgentRole role)
{
	const Pb__AgentService *s = ash_agent_service(inventory, role);

	if (s && *s->failure && !has_recovered(svc, agent, role))
		return ash_error_make(ASH_E_STATE, "ashlar-%s is enabled, but not running: %s",
				      ash_agent_role_name(role), s->failure);
	if (role == ASH_AGENT_ROLE(MDM) && !agent->adopted &&
	    is_silent_joiner(svc, mdm_agent_object(svc->st, agent, role)))
		return server_health_blame_port(svc, agent, MDM_AGENT_RAFT_PORT);
	return ash_error_ok();
}

struct ash_error server_health_check_services(struct mdm_service *svc, const Pb__Agent *agent)
{
	const Pb__Inventory *inventory = agent_inventory(svc, agent);
	struct ash_error err = ash_error_ok();

	for (unsigned role = 0; role < ASH_AGENT_ROLES && !ash_failed(&err); role++)
		err = check_service(svc, agent, inventory, role);
	return err;
}

void server_health_explain_mdm(struct mdm_service *svc, Pb__MdmStatus *s)
{
	const Pb__Agent *agent =
		svc_serves(svc) && !s->reachable
			? mdm_agent_of_daemon(svc->st, ASH_AGENT_ROLE(MDM), s->name)
			: NULL;
	struct ash_error err;

	if (!agent)
		return;
	err = check_service(svc, agent, agent_inventory(svc, agent), ASH_AGENT_ROLE(MDM));
	if (ash_failed(&err))
		mdm_set_string(&s->why, err.message);
}

static void report(struct mdm_service *svc, Pb__QueryReply *q)
{
	servers_report(svc, q);
	server_health_certificates(svc, q);
}

const struct controller server_health_controller = {
	.report = report,
	.part = REPORT_LAST,
};
