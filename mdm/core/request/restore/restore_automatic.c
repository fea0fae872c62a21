// SPDX-License-Identifier: MIT
/* What a restore does about automatic backups: it tests their stamps, and reassigns the MDMs. */
#include "mdm/core/apply/replication/replication.h"
#include "mdm/core/apply/security/security.h"
#include "mdm/core/request/restore/restore.h"
#include "mdm/core/state/agents/agents.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/restore/automatic.h"

/*
 * The newest saved map must have a stamp that the backup knows, or else the essentials have changed
 * since, or the backup is from a copy of the cluster. Versions cannot tell these cases apart.
 */
bool restore_backup_is_outdated(const struct mdm_state *backup, const struct restore_maps *maps)
{
	const struct mdm_domain_map *newest = NULL;

	for (size_t i = 0; i < maps->count; i++)
		if (!newest || maps->of[i].version > newest->version)
			newest = &maps->of[i];
	return newest && newest->backup_stamp &&
	       !mdm_backup_stamp_is_known(backup, newest->backup_stamp);
}

/* The growth of the quorum does the rest, once the CA that the lost members knew is replaced. */
void restore_reassign_mdms(struct mdm_state *st, const char *own_name)
{
	if (!mdm_gate_enabled(st, ASH_GATE_OPERATORS) || !mdm_security_mode(st))
		return;
	MDM_EACH_AGENT(st, agent) {
		Pb__AgentDaemon *d = ash_agent_daemon(agent, ASH_AGENT_ROLE(MDM));
		Pb__Credential *c = d && d->key.len == ASH_KEY_BYTES
					    ? mdm_credential_by_key(st, d->key.data)
					    : NULL;

		if (!d || agent->adopted || !strcmp(c ? c->name : d->name, own_name))
			continue;
		c = mdm_credential_named(st, ASH_ID_MDM, c ? c->name : d->name);
		if (c)
			mdm_credential_revoke(st, c);
		MDM_LIST_DROP(agent, daemons, d);
		agent->mdm_vacant = true;
	}
}
