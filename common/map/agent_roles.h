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
#define ASH_AGENT_ROLES (ASH_AGENT_ROLE(AGENT) + 1)
/* The most data in an order or its result. */
#define ASH_AGENT_PART_BYTES (1U << 20)
#define ASH_AGENT_FINGERPRINT_TEXT (2 * ASH_KEY_BYTES + 1)

static inline const char *ash_agent_role_name(unsigned role)
{
	static const char *const names[] = {"none", "sds", "mdm",  "gateway",
					    "sdt",  "sdr", "snmp", "agent"};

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

/* What a daemon of @role enrols as; ASH_ID_ANONYMOUS for a role that cannot be assigned. */
static inline enum ash_identity_kind ash_agent_role_kind(unsigned role)
{
	if (role == ASH_AGENT_ROLE(SDS))
		return ASH_ID_SDS;
	if (role == ASH_AGENT_ROLE(MDM))
		return ASH_ID_MDM;
	return role == ASH_AGENT_ROLE(GATEWAY) ? ASH_ID_GATEWAY : ASH_ID_ANONYMOUS;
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
