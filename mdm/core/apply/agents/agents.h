/* SPDX-License-Identifier: MIT */
/* The pb.CmdAgent command. */
#ifndef ASHLAR_MDM_CORE_APPLY_AGENTS_H
#define ASHLAR_MDM_CORE_APPLY_AGENTS_H

#include "mdm/core/apply/apply.h"
#include "mdm/core/apply/hooks.h"
#include "mdm/core/state/agents/agents.h"

/* The holder of a server's @key may have enrolled its pending daemons, so they go with that key. */
void mdm_agent_revoke_pending(struct mdm_state *st, const ProtobufCBinaryData *key);

/* ---------------------------------------------------------------- apply_host_role.c */

/*
 * For CHANGE_ENABLE, and a client's CHANGE_JOIN. New SDCs belong to the host's tenant.
 * @again: daemons that were assigned before are set up again, and may enrol again.
 */
struct ash_error mdm_host_role_check(const struct mdm_state *st, const Pb__Agent *agent,
				     const Pb__CmdAgent *c, bool again);
void mdm_host_role_assign(struct mdm_state *st, Pb__Agent *agent, const Pb__CmdAgent *c,
			  bool again);
struct ash_error mdm_host_role_check_cancel(const Pb__Agent *agent, const Pb__CmdAgent *c);
void mdm_host_role_cancel(struct mdm_state *st, const Pb__Agent *agent, const Pb__CmdAgent *c);
/* Ends the assignment of an optional daemon, and deletes its tokens. Its record and SDC stay. */
void mdm_host_role_withdraw(struct mdm_state *st, Pb__AgentDaemon *d);
/* An administrator has revoked @c, so no pending assignment may enrol its holder again. */
void mdm_host_role_revoked(struct mdm_state *st, const Pb__Credential *c);
/* Whether a client may ask for @role: its present key was never assigned that daemon. */
bool mdm_host_role_is_unclaimed(const Pb__Agent *agent, Pb__AgentRole role);
/* Call it before the record of the client @old gets the key of @successor. */
void mdm_host_role_hand_over(struct mdm_state *st, Pb__Agent *old, const Pb__Credential *successor);
/* Whether a new key of @tenant may take over the SDCs of the client @old. */
struct ash_error mdm_host_role_check_successor(const struct mdm_state *st, const Pb__Agent *old,
					       uint64_t tenant);

#endif
