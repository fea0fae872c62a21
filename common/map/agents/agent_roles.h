/* SPDX-License-Identifier: MIT */
/* The services of a server. The unit and the program of a role are called ashlar-NAME. */
#ifndef ASHLAR_COMMON_MAP_AGENT_ROLES_H
#define ASHLAR_COMMON_MAP_AGENT_ROLES_H

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "common/base/identity.h"
#include "proto/mgmt/agent.pb-c.h"

#define ASH_AGENT_ROLE(name) PB__AGENT_ROLE__ROLE_##name
#define ASH_AGENT_ROLES (ASH_AGENT_ROLE(EXPORT_AUTH) + 1)
#define ASH_HOST_ROLE(name) PB__HOST_ROLE__HOST_##name
#define ASH_HOST_ROLE_CHOICES "client|exports|target|replication|snmp" /* from HOST_CLIENT on */
/* Ends Inventory.version if the host uses the kernel client, and that release's is not built. */
#define ASH_AGENT_NO_MODULE "+no-module"
/* The most data in an order or its result. */
#define ASH_AGENT_PART_BYTES (1U << 20)
#define ASH_AGENT_FINGERPRINT_TEXT (2 * ASH_KEY_BYTES + 1)

static inline const char *ash_agent_role_name(unsigned role)
{
	static const char *const names[] = {"none", "sds",  "mdm",   "gateway", "sdt",
					    "sdr",  "snmp", "agent", "sdc",	"export-auth"};

	return role < ASH_AGENT_ROLES ? names[role] : "unknown";
}

/* ROLE_NONE if @name is unknown. */
static inline Pb__AgentRole ash_agent_role_parse(const char *name)
{
	for (unsigned role = ASH_AGENT_ROLE(SDS); role < ASH_AGENT_ROLES; role++)
		if (!strcmp(name, ash_agent_role_name(role)))
			return role;
	return ASH_AGENT_ROLE(NONE);
}

/* What an SDS, MDM or gateway enrols as; ASH_ID_ANONYMOUS for the other roles. */
static inline enum ash_identity_kind ash_agent_role_kind(unsigned role)
{
	if (role == ASH_AGENT_ROLE(SDS))
		return ASH_ID_SDS;
	if (role == ASH_AGENT_ROLE(MDM))
		return ASH_ID_MDM;
	return role == ASH_AGENT_ROLE(GATEWAY) ? ASH_ID_GATEWAY : ASH_ID_ANONYMOUS;
}

static inline bool ash_agent_role_is_optional(unsigned role)
{
	return role >= ASH_AGENT_ROLE(SDT) && role < ASH_AGENT_ROLES &&
	       role != ASH_AGENT_ROLE(AGENT);
}

/* The only roles that a client can have. */
static inline bool ash_agent_role_is_client(unsigned role)
{
	return role == ASH_AGENT_ROLE(SDC) || role == ASH_AGENT_ROLE(EXPORT_AUTH);
}

/* As ash_agent_role_kind(), but for the optional roles too. */
static inline enum ash_identity_kind ash_agent_token_kind(unsigned role)
{
	if (ash_agent_role_is_client(role) || role == ASH_AGENT_ROLE(SDT))
		return ASH_ID_SDC;
	if (role == ASH_AGENT_ROLE(SDR))
		return ASH_ID_SDR;
	return role == ASH_AGENT_ROLE(SNMP) ? ASH_ID_GATEWAY : ash_agent_role_kind(role);
}

static inline bool ash_host_role_includes(unsigned host_role, unsigned role)
{
	switch (host_role) {
	case ASH_HOST_ROLE(CLIENT):
		return ash_agent_role_is_client(role);
	case ASH_HOST_ROLE(EXPORTS):
		return role == ASH_AGENT_ROLE(EXPORT_AUTH);
	case ASH_HOST_ROLE(TARGET):
		return role == ASH_AGENT_ROLE(SDT);
	case ASH_HOST_ROLE(REPLICATION):
		return role == ASH_AGENT_ROLE(SDR);
	default:
		return host_role == ASH_HOST_ROLE(SNMP) && role == ASH_AGENT_ROLE(SNMP);
	}
}

static inline bool ash_identity_is_agent(unsigned kind)
{
	return kind == ASH_ID_SERVER || kind == ASH_ID_CLIENT;
}

static inline const char *ash_agent_noun(const Pb__Agent *agent)
{
	return agent->client ? "client" : "server";
}

/* A client that cannot take a release must not block the upgrade of the other hosts. */
static inline bool ash_agent_skips_release(const Pb__Agent *agent, bool connected,
					   const Pb__Inventory *inventory)
{
	return agent->client &&
	       !(connected && inventory && !*inventory->error && *inventory->package_format);
}

/* The loaded kernel module is older than the installed release. @inventory may be NULL. */
static inline bool ash_agent_module_is_outdated(const Pb__Inventory *inventory)
{
	char installed[48];

	if (!inventory || !inventory->module || !*inventory->module->loaded)
		return false;
	snprintf(installed, sizeof(installed), "%.*s", (int)strcspn(inventory->version, "-+"),
		 inventory->version);
	return strverscmp(inventory->module->loaded, installed) < 0;
}

/* The inventory's row for @role, or NULL if that is not installed. @inventory may be NULL. */
static inline Pb__AgentService *ash_agent_service(const Pb__Inventory *inventory, unsigned role)
{
	for (size_t i = 0; inventory && i < inventory->n_services; i++)
		if (inventory->services[i]->role == role)
			return inventory->services[i];
	return NULL;
}

/* NULL if the server has no such daemon. */
static inline Pb__AgentDaemon *ash_agent_daemon(const Pb__Agent *agent, unsigned role)
{
	for (size_t i = 0; i < agent->n_daemons; i++)
		if (agent->daemons[i]->role == role)
			return agent->daemons[i];
	return NULL;
}

/* The agent's public key in hex. Returns @text. */
static inline const char *ash_agent_fingerprint(const ProtobufCBinaryData *key,
						char text[ASH_AGENT_FINGERPRINT_TEXT])
{
	*text = '\0';
	for (size_t i = 0; i < key->len && i < ASH_KEY_BYTES; i++)
		snprintf(text + 2 * i, 3, "%02x", key->data[i]);
	return text;
}

static inline bool ash_disk_is_failing(const Pb__Disk *disk)
{
	return disk->smart && disk->smart->health == PB__SMART_HEALTH__SMART_FAILING;
}

#endif
