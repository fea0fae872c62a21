/* SPDX-License-Identifier: MIT */
/* The pb.CmdAgent command. */
#ifndef ASHLAR_MDM_CORE_APPLY_AGENTS_H
#define ASHLAR_MDM_CORE_APPLY_AGENTS_H

#include "mdm/core/apply/apply.h"
#include "mdm/core/state/agents.h"

/* The MDMs were reduced to @members on purpose, so the quorum must not grow back by itself. */
void mdm_agents_limit_quorum(struct mdm_state *st, size_t members);
/* The holder of a server's @key may have enrolled its pending daemons, so they go with that key. */
void mdm_agent_revoke_pending(struct mdm_state *st, const ProtobufCBinaryData *key);

#endif
