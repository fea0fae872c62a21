// SPDX-License-Identifier: MIT
/* Server agents, and the disks that they report. */
#include "common/base/uuid.h"
#include "common/map/agents/agent_roles.h"
#include "common/map/agents/disks.h"
#include "common/view/views.h"

/* ---------------------------------------------------------------- agents */

static const char *state_of(const Pb__AgentStatus *s)
{
	if (!s->agent->accepted)
		return "pending";
	return s->connected ? "connected" : "disconnected";
}

static json_t *fingerprint(const struct ash_subject *s)
{
	char text[ASH_AGENT_FINGERPRINT_TEXT];

	return json_string(
		ash_agent_fingerprint(&((const Pb__AgentStatus *)s->stored)->agent->key, text));
}

static json_t *roles(const struct ash_subject *s)
{
	const Pb__AgentStatus *status = s->stored;
	json_t *list = json_array();

	for (unsigned role = 0; role < ASH_AGENT_ROLES; role++) {
		const Pb__AgentDaemon *d = ash_agent_daemon(status->agent, role);

		if (d)
			json_array_append_new(
				list, json_string(d->tie_breaker ? "tie-breaker"
								 : ash_agent_role_name(role)));
	}
	return list;
}

static json_t *needs_restart(const struct ash_subject *s)
{
	const Pb__AgentStatus *status = s->stored;
	json_t *list = json_array();

	for (unsigned role = 0; role < ASH_AGENT_ROLES; role++) {
		const Pb__AgentService *service = ash_agent_service(status->inventory, role);

		if (service && service->outdated)
			json_array_append_new(list, json_string(ash_agent_role_name(role)));
	}
	return list;
}

static bool is_setting_up(const Pb__Agent *agent)
{
	for (size_t i = 0; i < agent->n_daemons; i++)
		if (agent->daemons[i]->pending)
			return true;
	return false;
}

static size_t count_failing(const Pb__Inventory *inventory)
{
	size_t count = 0;

	for (size_t i = 0; i < inventory->n_disks; i++)
		count += ash_disk_is_failing(inventory->disks[i]);
	return count;
}

static json_t *highest_wear(const struct ash_subject *s)
{
	const Pb__Inventory *inventory = ((const Pb__AgentStatus *)s->stored)->inventory;
	const Pb__DiskSmart *worst = NULL;

	for (size_t i = 0; inventory && i < inventory->n_disks; i++) {
		const Pb__DiskSmart *smart = inventory->disks[i]->smart;

		if (smart && smart->wear_known && (!worst || smart->wear_pct > worst->wear_pct))
			worst = smart;
	}
	return worst ? ash_json_number(worst->wear_pct) : json_null();
}

static json_t *daemon_name(const Pb__AgentStatus *s, Pb__AgentRole role)
{
	const Pb__AgentDaemon *d = ash_agent_daemon(s->agent, role);

	return ash_json_nonempty(d ? d->name : "");
}

static bool lacks_module(const Pb__KernelModule *m)
{
	return *m->kernels_without || *m->failure;
}

ASH_GET(sds_name, Pb__AgentStatus, daemon_name(o, ASH_AGENT_ROLE(SDS)));
ASH_GET(kernel_sdc, Pb__AgentStatus, daemon_name(o, ASH_AGENT_ROLE(SDC)));
ASH_GET(exports_sdc, Pb__AgentStatus, daemon_name(o, ASH_AGENT_ROLE(EXPORT_AUTH)));
ASH_WHEN(uses_module, Pb__AgentStatus, o->inventory && o->inventory->module);
ASH_GET(loaded_module, Pb__AgentStatus, ash_json_nonempty(o->inventory->module->loaded));
ASH_GET(module_outdated, Pb__AgentStatus, json_boolean(ash_agent_module_is_outdated(o->inventory)));
ASH_GET(module_missing, Pb__AgentStatus, json_boolean(lacks_module(o->inventory->module)));
ASH_GET_TEXT(state, Pb__AgentStatus, state_of(o));
ASH_GET(setting_up, Pb__AgentStatus, json_boolean(is_setting_up(o->agent)));
ASH_GET(installed, Pb__AgentStatus, ash_json_nonempty(o->inventory ? o->inventory->version : ""));
ASH_GET(format, Pb__AgentStatus,
	ash_json_nonempty(o->inventory ? o->inventory->package_format : ""));
ASH_GET(problem, Pb__AgentStatus,
	ash_json_nonempty(*o->problem || !o->inventory ? o->problem : o->inventory->error));
ASH_GET(cpus, Pb__AgentStatus, ash_json_nonzero(o->inventory ? o->inventory->cpus : 0));
ASH_GET(memory, Pb__AgentStatus, ash_json_nonzero(o->inventory ? o->inventory->memory_bytes : 0));
ASH_WHEN(knows_space, Pb__AgentStatus, o->inventory && o->inventory->state_bytes);
ASH_GET_NUMBER(space, Pb__AgentStatus, o->inventory->state_bytes);
ASH_GET_NUMBER(free_space, Pb__AgentStatus, o->inventory->state_free_bytes);
ASH_GET_NUMBER(connected, Pb__AgentStatus, o->connected);
ASH_GET(failing, Pb__AgentStatus,
	o->inventory ? ash_json_number(count_failing(o->inventory)) : json_null());

/* clang-format off */
static const struct ash_attr agent[] = {
	{"name", ASH_ATTR_TEXT, "Of its server", .flags = ASH_ATTR_FILTER, .stored = "agent.name"},
	{"address", ASH_ATTR_TEXT, "The IP address for its daemons", .stored = "agent.address"},
	{"state", ASH_ATTR_CHOICE, "pending: it has joined, and gets nothing until it is accepted",
	 .flags = ASH_ATTR_FILTER, .choices = "pending|connected|disconnected", .get = state},
	{"fingerprint", ASH_ATTR_TEXT, "Its public key, as `ashlar join` printed it", .get = fingerprint},
	{"adopted", ASH_ATTR_BOOL, "Its daemons were set up by hand, and it is assigned none",
	 .stored = "agent.adopted"},
	{"mdm_eligible", ASH_ATTR_BOOL, "The quorum may grow onto it", .stored = "agent.mdm_eligible"},
	{"roles", ASH_ATTR_TEXT, "Its daemons: sds, mdm, tie-breaker, gateway, sdt, sdr, snmp, sdc, export-auth",
	 .flags = ASH_ATTR_LIST, .get = roles},
	{"setting_up", ASH_ATTR_BOOL, "One of them has not joined the cluster yet", .get = setting_up},
	{"problem", ASH_ATTR_TEXT, "Why that daemon or an inspection fails", .flags = ASH_ATTR_NULLABLE,
	 .get = problem},
	{"installed_version", ASH_ATTR_TEXT, "Of the package", .flags = ASH_ATTR_NULLABLE, .get = installed},
	{"package_format", ASH_ATTR_TEXT, "deb or rpm, if it can install signed releases",
	 .flags = ASH_ATTR_NULLABLE, .get = format},
	{"agent_version", ASH_ATTR_TEXT, "Of the running agent", .flags = ASH_ATTR_NULLABLE,
	 .stored = "version"},
	{"needs_restart", ASH_ATTR_TEXT, "Daemons that run a program which has been replaced",
	 .flags = ASH_ATTR_LIST, .get = needs_restart},
	{"sds_name", ASH_ATTR_TEXT, "Of its SDS", .flags = ASH_ATTR_NULLABLE, .get = sds_name},
	{"cpus", ASH_ATTR_NUMBER, "Logical processors", .flags = ASH_ATTR_NULLABLE, .get = cpus},
	{"memory_bytes", ASH_ATTR_NUMBER, "Its memory", ASH_UNIT_BYTES, ASH_ATTR_NULLABLE, .get = memory},
	{"system_disk_bytes", ASH_ATTR_NUMBER, "Size of the file system with the daemons' state",
	 ASH_UNIT_BYTES, ASH_ATTR_NULLABLE, .when = knows_space, .get = space},
	{"system_disk_free_bytes", ASH_ATTR_NUMBER, "Free space there", ASH_UNIT_BYTES, ASH_ATTR_NULLABLE,
	 .when = knows_space, .get = free_space,
	 ASH_GAUGE("system_disk_free_bytes", "Free space for the daemons' state")},
	{"client", ASH_ATTR_BOOL, "It joined with a client token, and gets no role of a server",
	 .flags = ASH_ATTR_FILTER, .stored = "agent.client"},
	{"kernel_sdc_name", ASH_ATTR_TEXT, "The SDC of its kernel client", .flags = ASH_ATTR_NULLABLE,
	 .get = kernel_sdc},
	{"exports_sdc_name", ASH_ATTR_TEXT, "The SDC of its vhost-user and NBD exports",
	 .flags = ASH_ATTR_NULLABLE, .get = exports_sdc},
	{"loaded_module", ASH_ATTR_TEXT, "The release of its loaded kernel module", .flags = ASH_ATTR_NULLABLE,
	 .when = uses_module, .get = loaded_module},
	{"module_outdated", ASH_ATTR_BOOL, "That is older than the installed release", .flags = ASH_ATTR_NULLABLE,
	 .when = uses_module, .get = module_outdated,
	 ASH_GAUGE("module_outdated", "1 while the loaded kernel module is older than the installed release")},
	{"module_missing", ASH_ATTR_BOOL, "The module is not built for the running kernel or a newer one",
	 .flags = ASH_ATTR_NULLABLE, .when = uses_module, .get = module_missing,
	 ASH_GAUGE("module_missing", "1 while the kernel module is not built for the next boot")},
	{"mdm_backup_unix_ms", ASH_ATTR_NUMBER, "When the MDM backup that it keeps was taken", ASH_UNIT_UNIX_MS,
	 ASH_ATTR_NULLABLE, .stored = "mdm_backup_unix_ms", .cli = "mdm_backup"},
	{ASH_GAUGE_ONLY("connected", "1 while the server's agent is connected"), .get = connected},
	{ASH_GAUGE_ONLY("failing_disks", "Disks of the server that predict their failure"), .get = failing},
	{ASH_GAUGE_ONLY("disk_wear_percent", "Of the server's most worn disk"), .get = highest_wear},
	{0},
};

ASH_VIEW(ash_agent_view, agent, .list = ASH_LIST(status, agents), .metric = "agent",
	 .labels = "server=$name",
	 .table = {"agent", "agents", "The agent of a server or client that has joined",
		   &pb__agent_status__descriptor});
/* clang-format on */

/* ---------------------------------------------------------------- disks */

void ash_disk_row(const Pb__AgentStatus *server, size_t index, struct ash_disk_row *ret_row)
{
	ret_row->inventory = (Pb__Inventory)PB__INVENTORY__INIT;
	ret_row->inventory.disks = &server->inventory->disks[index];
	ret_row->inventory.n_disks = 1;
	ret_row->status = *server;
	ret_row->status.inventory = &ret_row->inventory;
}

static const Pb__Disk *disk_of(const Pb__AgentStatus *s)
{
	return s->inventory->disks[0];
}

static const Pb__DiskSmart *smart_of(const Pb__AgentStatus *s)
{
	static const Pb__DiskSmart none = PB__DISK_SMART__INIT;

	return disk_of(s)->smart ? disk_of(s)->smart : &none;
}

static uint64_t uuid_key(const ProtobufCBinaryData *uuid)
{
	uint64_t key = 0;

	if (uuid->len == 16)
		memcpy(&key, uuid->data, sizeof(key));
	return key;
}

ASH_RELATION(labelled, map, devices, uuid_key(&o->uuid));

static const Pb__Device *device_of(const struct ash_subject *s)
{
	const ProtobufCBinaryData *uuid = &disk_of(s->stored)->device_uuid;

	if (!uuid_key(uuid))
		return NULL;
	ASH_EACH(Pb__Device, device, ash_facts_related(s->facts, &labelled, uuid_key(uuid)))
		if (!memcmp(device->uuid.data, uuid->data, 16))
			return device;
	return NULL;
}

static json_t *label_use(const Pb__Disk *disk, const Pb__System *own, const char *also)
{
	char uuid[ASH_UUID_TEXT];

	if (own->uuid.len == 16 && !memcmp(own->uuid.data, disk->system_uuid.data, 16))
		return json_sprintf("%s of a device that was removed from this cluster%s",
				    disk->detail, also);
	return json_sprintf("%s of another cluster, %s%s", disk->detail,
			    ash_uuid_format(disk->system_uuid.data, uuid), also);
}

static json_t *use(const struct ash_subject *s)
{
	const Pb__Device *device = device_of(s);
	const Pb__Disk *disk = disk_of(s->stored);
	const char *also =
		disk->excluded && strcmp(disk->reason, "excluded") != 0 ? "; excluded" : "";

	if (device)
		return json_sprintf("device %s%s", device->name, also);
	if (!strcmp(disk->reason, "ashlar") && disk->system_uuid.len == 16 && s->facts->map &&
	    s->facts->map->system)
		return label_use(disk, s->facts->map->system, also);
	if (ash_disk_lacks_only_serial(disk))
		return json_sprintf("blank, but %s", disk->detail);
	return json_sprintf("%s%s", *disk->reason ? disk->detail : "free", also);
}

static json_t *aliases(const struct ash_subject *s)
{
	json_t *list = json_array();

	for (size_t i = 0; i < disk_of(s->stored)->n_aliases; i++)
		json_array_append_new(list, ash_json_text(disk_of(s->stored)->aliases[i]));
	return list;
}

static const char *warning_of(const Pb__AgentStatus *s)
{
	static const char *const names[] = {"", "worn", "bad-sectors", "failing"};
	char text[ASH_DISK_CONDITION_TEXT];

	return names[ash_disk_condition(disk_of(s), text)];
}

static json_t *health_note(const struct ash_subject *s)
{
	const Pb__AgentStatus *status = s->stored;
	const Pb__DiskSmart *smart = smart_of(status);
	char text[ASH_DISK_CONDITION_TEXT], age[ASH_QUANTITY_TEXT];

	ash_disk_condition(disk_of(status), text);
	if (!*smart->unread)
		return ash_json_nonempty(*text ? text : smart->detail);
	return json_sprintf("%s%slast read %s ago: %s", text, *text ? "; " : "",
			    ash_duration_format(smart->age_s + status->inventory_age_s, age),
			    smart->unread);
}

static const char *health_of(const Pb__AgentStatus *s)
{
	if (ash_disk_is_failing(disk_of(s)))
		return "failing";
	return smart_of(s)->health == PB__SMART_HEALTH__SMART_PASSED ? "passed" : "unknown";
}

ASH_GET_TEXT(name, Pb__AgentStatus, disk_of(o)->name);
ASH_GET_TEXT(path, Pb__AgentStatus, disk_of(o)->path);
ASH_GET(serial, Pb__AgentStatus, ash_json_nonempty(disk_of(o)->serial));
ASH_GET(model, Pb__AgentStatus, ash_json_nonempty(disk_of(o)->model));
ASH_GET_TEXT(transport, Pb__AgentStatus, disk_of(o)->transport);
ASH_GET_NUMBER(size, Pb__AgentStatus, disk_of(o)->size);
ASH_GET_TEXT(media, Pb__AgentStatus, disk_of(o)->rotational ? "hdd" : "ssd");
ASH_GET(is_free, Pb__AgentStatus, json_boolean(!*disk_of(o)->reason));
ASH_GET(reason, Pb__AgentStatus, ash_json_nonempty(disk_of(o)->reason));
ASH_GET(device, Pb__AgentStatus, ash_json_id(device_of(s) ? device_of(s)->id : 0));
ASH_GET_TEXT(health, Pb__AgentStatus, health_of(o));
ASH_GET(health_detail, Pb__AgentStatus, ash_json_nonempty(smart_of(o)->detail));
ASH_GET(wear, Pb__AgentStatus,
	smart_of(o)->wear_known ? ash_json_number(smart_of(o)->wear_pct) : json_null());
ASH_GET(warning, Pb__AgentStatus, ash_json_nonempty(warning_of(o)));
ASH_GET(excluded, Pb__AgentStatus,
	json_boolean(disk_of(o)->excluded || !strcmp(disk_of(o)->reason, "excluded")));
ASH_GET(addable, Pb__AgentStatus, json_boolean(ash_disk_is_addable(disk_of(o))));
ASH_WHEN(has_reading, Pb__AgentStatus, smart_of(o)->health);
ASH_GET_NUMBER(age, Pb__AgentStatus, smart_of(o)->age_s + o->inventory_age_s);
ASH_WHEN(has_sectors, Pb__AgentStatus, smart_of(o)->sectors_known);
ASH_GET_NUMBER(reallocated, Pb__AgentStatus, smart_of(o)->reallocated_sectors);
ASH_GET_NUMBER(pending, Pb__AgentStatus, smart_of(o)->pending_sectors);
ASH_GET(temperature, Pb__AgentStatus, ash_json_nonzero(smart_of(o)->temperature_c));
ASH_GET(hours, Pb__AgentStatus, ash_json_nonzero(smart_of(o)->power_on_hours));

/* clang-format off */
static const struct ash_attr disk[] = {
	{"server", ASH_ATTR_TEXT, "The server that has it", .flags = ASH_ATTR_FILTER, .stored = "agent.name"},
	{"sds_name", ASH_ATTR_TEXT, "Of that server's SDS", .flags = ASH_ATTR_NULLABLE, .get = sds_name},
	{"name", ASH_ATTR_TEXT, "The kernel's, which can change at a reboot", .get = name},
	{"path", ASH_ATTR_TEXT, "Its stable name, if it has one", .get = path},
	{"serial", ASH_ATTR_TEXT, "Its serial number", .flags = ASH_ATTR_NULLABLE | ASH_ATTR_FILTER,
	 .get = serial},
	{"model", ASH_ATTR_TEXT, "Its model", .flags = ASH_ATTR_NULLABLE, .get = model},
	{"transport", ASH_ATTR_TEXT, "Such as nvme, sata or usb", .get = transport},
	{"size_bytes", ASH_ATTR_NUMBER, "Its size", ASH_UNIT_BYTES, .get = size},
	{"media", ASH_ATTR_CHOICE, "As the kernel sees it", .choices = "ssd|hdd", .get = media},
	{"free", ASH_ATTR_BOOL, "It is blank and unused", .flags = ASH_ATTR_FILTER, .get = is_free},
	{"reason", ASH_ATTR_TEXT, "Why it is not free, such as mounted", .flags = ASH_ATTR_NULLABLE,
	 .get = reason},
	{"use", ASH_ATTR_TEXT, "The same for people", .get = use},
	{"device_id", ASH_ATTR_ID, "The device whose label it has", .flags = ASH_ATTR_NULLABLE,
	 .refers = "device", .get = device, .cli = "device"},
	{"health", ASH_ATTR_CHOICE, "By SMART", .choices = "unknown|passed|failing", .get = health},
	{"health_detail", ASH_ATTR_TEXT, "Why it is failing or unknown", .flags = ASH_ATTR_NULLABLE,
	 .get = health_detail},
	{"wear_percent", ASH_ATTR_NUMBER, "Of its rated endurance; may exceed 100", ASH_UNIT_PERCENT,
	 ASH_ATTR_NULLABLE, .get = wear},
	{"temperature_celsius", ASH_ATTR_NUMBER, "By SMART", .flags = ASH_ATTR_NULLABLE, .get = temperature},
	{"power_on_hours", ASH_ATTR_NUMBER, "By SMART", .flags = ASH_ATTR_NULLABLE, .get = hours},
	{"reallocated_sectors", ASH_ATTR_NUMBER, "By SMART", .flags = ASH_ATTR_NULLABLE, .when = has_sectors,
	 .get = reallocated},
	{"pending_sectors", ASH_ATTR_NUMBER, "Unreadable, and not yet reallocated", .flags = ASH_ATTR_NULLABLE,
	 .when = has_sectors, .get = pending},
	{"health_warning", ASH_ATTR_CHOICE, "The worst finding", .flags = ASH_ATTR_NULLABLE,
	 .choices = "|worn|bad-sectors|failing", .get = warning},
	{"health_note", ASH_ATTR_TEXT, "For people: that finding, or why there is no new reading",
	 .flags = ASH_ATTR_NULLABLE, .get = health_note},
	{"health_age_seconds", ASH_ATTR_NUMBER, "Of the reading", ASH_UNIT_S, ASH_ATTR_NULLABLE,
	 .when = has_reading, .get = age},
	{"excluded", ASH_ATTR_BOOL, "Nothing formats or wipes it", .get = excluded},
	{"addable", ASH_ATTR_BOOL, "It is free, or lacks only a serial number", .flags = ASH_ATTR_FILTER,
	 .get = addable},
	{"aliases", ASH_ATTR_TEXT, "Its other stable names", .flags = ASH_ATTR_LIST, .get = aliases},
	{0},
};

ASH_VIEW(ash_disk_view, disk,
	 .table = {"disk", "disks", "A disk of a server with an agent, as last reported",
		   &pb__agent_status__descriptor});
/* clang-format on */
