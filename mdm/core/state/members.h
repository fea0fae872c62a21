/* SPDX-License-Identifier: MIT */
/*
 * From the members that the cluster has to those that it shall have.
 *
 * The map's list of MDMs says who they shall be. Whoever takes part in the log changes one by one,
 * and any of the steps may be the last one of a leader: so nothing is remembered about them. Each
 * leader looks at the list and at the log, and takes whatever step is next.
 */
#ifndef ASHLAR_MDM_CORE_MEMBERS_H
#define ASHLAR_MDM_CORE_MEMBERS_H

#include "mdm/core/state/state.h"

#define MEMBERS_PEERS_MAX 16

/**
 * members_steps() - what can be done now, best first.
 * @self: the leader. No step leaves so few voters reachable that nothing could be decided any more,
 * and none brings the cluster nearer to that as long as somebody who joins could prevent it.
 * @ret_steps: room for MEMBERS_PEERS_MAX. A step that fails may be tried later, and another taken.
 */
size_t members_steps(const struct mdm_state *st, uint64_t self, const struct mdm_peer *peer,
		     size_t peers, struct mdm_step *ret_steps);

/* How many still have to join or to go; 0: all are as they shall be. */
uint32_t members_left(const struct mdm_state *st, const struct mdm_peer *peer, size_t peers);

#endif
