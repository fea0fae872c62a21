// SPDX-License-Identifier: MIT
#include "mdm/core/state/agents/agents.h"

#include <stdio.h>

#include "common/base/disk_serial.h"
#include "common/map/agents/disks.h"
#include "mdm/core/state/security/security.h"

const Pb__Agents *mdm_agents(const struct mdm_state *st)
{
	static const Pb__Agents none = PB__AGENTS__INIT;

	return st->secrets->agents ? st->secrets->agents : &none;
}

Pb__Agent *mdm_agent_named(const struct mdm_state *st, const char *name)
{
	MDM_EACH_AGENT(st, agent)
		if (agent->key.len && !strcmp(agent->name, name))
			return agent;
	return NULL;
}

Pb__Agent *mdm_agent_by_key(const struct mdm_state *st, const uint8_t key[ASH_KEY_BYTES])
{
	MDM_EACH_AGENT(st, agent)
		if (agent->key.len == ASH_KEY_BYTES && !memcmp(agent->key.data, key, ASH_KEY_BYTES))
			return agent;
	return NULL;
}

/* Revoked or not: a daemon that has enrolled again still has the same name or UUID. */
static const Pb__Credential *credential_of(const struct mdm_state *st, const Pb__AgentDaemon *d)
{
	return d && d->key.len == ASH_KEY_BYTES ? mdm_credential_by_key(st, d->key.data) : NULL;
}

static const char *present_name(const struct mdm_state *st, const Pb__AgentDaemon *d)
{
	const Pb__Credential *c = credential_of(st, d);

	return c ? mdm_credential_name(st, c) : d->name;
}

Pb__Agent *mdm_agent_of_daemon(const struct mdm_state *st, Pb__AgentRole role, const char *name)
{
	MDM_EACH_AGENT(st, agent) {
		const Pb__AgentDaemon *d = ash_agent_daemon(agent, role);

		if (d && agent->accepted && !strcmp(present_name(st, d), name))
			return agent;
	}
	return NULL;
}

bool mdm_agent_awaits(const struct mdm_state *st, unsigned kind, const char *name)
{
	MDM_EACH_AGENT(st, agent)
		for (size_t i = 0; i < agent->n_daemons; i++)
			if (agent->daemons[i]->pending &&
			    ash_agent_token_kind(agent->daemons[i]->role) == kind &&
			    !strcmp(agent->daemons[i]->name, name))
				return true;
	return false;
}

Pb__Credential *mdm_daemon_credential(const struct mdm_state *st, const Pb__AgentDaemon *d)
{
	return mdm_is_uuid(&d->guid)
		       ? mdm_credential_of(st, ASH_ID_SDC, d->guid.data)
		       : mdm_credential_named(st, ash_agent_token_kind(d->role), d->name);
}

bool mdm_daemon_has_enrolled(const struct mdm_state *st, const Pb__AgentDaemon *d)
{
	const Pb__Credential *c = mdm_daemon_credential(st, d);

	return c && !mdm_bytes_equal(&c->key, &d->key);
}

const Pb__Credential *mdm_valid_credential(const struct mdm_state *st,
					   const ProtobufCBinaryData *key)
{
	const Pb__Credential *c =
		key->len == ASH_KEY_BYTES ? mdm_credential_by_key(st, key->data) : NULL;

	return c && !c->revoked ? c : NULL;
}

bool mdm_agent_is_active(const struct mdm_state *st, const Pb__Agent *agent)
{
	return agent && agent->accepted && mdm_valid_credential(st, &agent->key);
}

const void *mdm_agent_object(const struct mdm_state *st, const Pb__Agent *agent, Pb__AgentRole role)
{
	const Pb__AgentDaemon *d = ash_agent_daemon(agent, role);

	if (!d || !d->key.len || (role != ASH_AGENT_ROLE(SDS) && role != ASH_AGENT_ROLE(MDM)))
		return NULL;
	return mdm_find_name(st,
			     role == ASH_AGENT_ROLE(SDS) ? PB__KIND__KIND_SDS : PB__KIND__KIND_MDM,
			     present_name(st, d), 0, NULL);
}

static bool awaits_reinstallation(const struct mdm_state *st, Pb__AgentRole role, const char *name)
{
	const Pb__Sds *sds = mdm_find_name(st, PB__KIND__KIND_SDS, name, 0, NULL);

	return role == ASH_AGENT_ROLE(SDS) && sds && sds->reinstalling;
}

const Pb__Credential *mdm_daemon_enrolled_as(const struct mdm_state *st, Pb__AgentRole role,
					     const char *name)
{
	const Pb__Security *sec = mdm_security(st);
	const Pb__Credential *c = mdm_credential_named(st, ash_agent_role_kind(role), name);

	if (!awaits_reinstallation(st, role, name))
		return c && !c->revoked ? c : NULL;
	for (size_t i = sec->n_credentials; i-- > 0 && sec->credentials[i] != c;)
		if (sec->credentials[i]->kind == ASH_ID_SDS && !sec->credentials[i]->revoked &&
		    !strcmp(mdm_credential_name(st, sec->credentials[i]), name))
			return sec->credentials[i];
	return NULL;
}

bool mdm_daemon_name_is_free(const struct mdm_state *st, Pb__AgentRole role, const char *name)
{
	if (mdm_daemon_enrolled_as(st, role, name))
		return false;
	return role == ASH_AGENT_ROLE(GATEWAY) || awaits_reinstallation(st, role, name) ||
	       !mdm_find_name(st,
			      role == ASH_AGENT_ROLE(SDS) ? PB__KIND__KIND_SDS : PB__KIND__KIND_MDM,
			      name, 0, NULL);
}

bool mdm_serial_is_excluded(const struct mdm_state *st, const char *serial)
{
	MDM_EACH_AGENT(st, agent)
		for (size_t i = 0; i < agent->n_excluded; i++)
			if (ash_disk_serial_may_match(agent->excluded[i], serial))
				return true;
	return false;
}

bool mdm_disk_is_excluded(const struct mdm_state *st, const Pb__Agent *agent, const Pb__Disk *disk)
{
	char key[ASH_DISK_KEY_TEXT];

	return mdm_serial_is_excluded(st, disk->serial) ||
	       (ash_disk_is_anonymous(disk) &&
		mdm_serial_is_excluded(st, ash_disk_key(agent->name, disk, key)));
}

bool mdm_agent_excludes(const Pb__Agent *agent, const Pb__Disk *disk)
{
	char key[ASH_DISK_KEY_TEXT];

	for (size_t i = 0; i < agent->n_excluded; i++)
		if (!strcmp(agent->excluded[i], disk->serial) ||
		    !strcmp(agent->excluded[i], ash_disk_key(agent->name, disk, key)))
			return true;
	return false;
}

char *mdm_agent_address(const Pb__Agent *agent, unsigned port, char text[MDM_AGENT_ADDRESS_TEXT])
{
	snprintf(text, MDM_AGENT_ADDRESS_TEXT, strchr(agent->address, ':') ? "[%s]:%u" : "%s:%u",
		 agent->address, port);
	return text;
}
