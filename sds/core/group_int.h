/* SPDX-License-Identifier: MIT */
/* Combines the reactors' reports (group_merge.c). Each moves what it needs out of @from. */
#ifndef ASHLAR_SDS_CORE_GROUP_INT_H
#define ASHLAR_SDS_CORE_GROUP_INT_H

#include "sds/core/group.h"

/* Parts that the reactors put into different heartbeats. */
struct group_tally {
	Pb__IoReport *io;
	uint32_t counted; /* bit per reactor */
	uint32_t clients, clients_lost;
};

void group_merge_register(Pb__SdsRegister *to, Pb__SdsRegister *from);
void group_merge_heartbeat(Pb__Heartbeat *to, Pb__Heartbeat *from);
void group_merge_paths(Pb__PathReport *to, Pb__PathReport *from);
void group_tally_add(struct group_tally *tally, unsigned reactor, Pb__Heartbeat *from);
/* Moves the parts that are complete into @to. */
void group_tally_emit(struct group_tally *tally, unsigned reactors, Pb__Heartbeat *to);

#endif
