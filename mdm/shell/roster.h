/* SPDX-License-Identifier: MIT */
/*
 * The members' current names and primary addresses, cached in STATE_DIR/members.
 *
 * A Raft configuration keeps the address that a member joined with, and changes only with a quorum.
 * The roster overrides it, so moving the MDMs touches neither log nor votes. `ashlar-mdm
 * --readdress` enters new addresses as pending, and the next leader writes them into the map.
 */
#ifndef ASHLAR_MDM_SHELL_ROSTER_H
#define ASHLAR_MDM_SHELL_ROSTER_H

#include "mdm/shell/raft/raft.h"
#include "mdm/shell/shell.h"

/* A member that has left the map may vote until Raft has removed it too. */
enum roster_state { ROSTER_CURRENT, ROSTER_PENDING, ROSTER_LEFT };

struct roster_entry {
	uint64_t id;
	uint64_t state; /* enum roster_state */
	uint64_t from;	/* ROSTER_PENDING: hash of the addresses that it moves from */
	char name[64], client[64], raft[64];
};

struct mdm_roster {
	uint64_t owner;	  /* id of the MDM whose log it belongs to */
	uint64_t version; /* of the map; the roster holds until the replay has passed it */
	struct roster_entry entry[MDM_RAFT_PATHS_MAX];
	size_t count;
};

/* Empty if the file is missing or belongs to another @owner. */
void roster_load(struct mdm_roster *roster, const char *state_dir, uint64_t owner);
/* NULL if @id is unknown. */
const struct roster_entry *roster_find(const struct mdm_roster *roster, uint64_t id);
/* Follows the state. From the loop only. */
void shell_roster_update(struct mdm_shell *sh);
/* With the MDM stopped. @members: "NAME=IP:PORT/IP:RAFTPORT,...". On success the message says what
 * to do next. */
struct ash_error mdm_readdress(const char *state_dir, const char *members);

#endif
