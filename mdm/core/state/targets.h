/* SPDX-License-Identifier: MIT */
/* Target nodes and publications. They hold secrets, so no map contains them. */
#ifndef ASHLAR_MDM_CORE_STATE_TARGETS_H
#define ASHLAR_MDM_CORE_STATE_TARGETS_H

#include "mdm/core/state/state.h"

#define MDM_TARGET_NODES_MAX 63
#define MDM_PORTALS_MAX 16 /* per node */
#define MDM_PUBLICATIONS_MAX 1024
#define MDM_INITIATORS_MAX 128	     /* per publication */
#define MDM_TARGETS_BYTES (8u << 20) /* encoded; they must fit in one frame */

/* Never NULL. */
const Pb__Targets *mdm_targets(const struct mdm_state *st);
Pb__TargetNode *mdm_target_node(const struct mdm_state *st, uint64_t sdc);
Pb__Publication *mdm_publication(const struct mdm_state *st, uint64_t volume);
/* The same, but @volume may also be the publication's reservation volume. */
Pb__Publication *mdm_publication_using(const struct mdm_state *st, uint64_t volume);

/* Reservation volumes belong to a volume; other hidden ones to an SDC or replication group. */
static inline bool mdm_holds_reservations(const struct mdm_state *st, const Pb__Volume *vol)
{
	return vol->owner && mdm_volume(st, vol->owner);
}

const char *mdm_protocol_name(Pb__TargetProtocol protocol);
bool mdm_node_has_portal(const Pb__TargetNode *node, Pb__TargetProtocol protocol);

/* The volumes that each node owns or is about to own, by TargetNode.index. */
struct mdm_target_load {
	uint32_t volumes[MDM_TARGET_NODES_MAX + 1];
};
void mdm_target_load(const struct mdm_state *st, struct mdm_target_load *ret_load);
/*
 * The node that is up, has a portal for @protocol and the fewest volumes; NULL if there is none.
 * @excluded: a bit per TargetNode.index. Drained nodes, and after them faulty ones, are a last
 * resort, and only if @last_resort.
 */
const Pb__TargetNode *mdm_target_choose(const struct mdm_state *st,
					const struct mdm_target_load *load,
					Pb__TargetProtocol protocol, uint64_t excluded,
					bool last_resort);

/* False while an SDS may still execute I/O of a former owner of @volume. */
bool mdm_volume_is_fenced(const struct mdm_state *st, uint64_t volume);

/*
 * A pool of @pub's two volumes that has unavailable PGs, or 0. A fence may not complete in such a
 * pool, so a move could only make the outage worse.
 */
uint64_t mdm_publication_outage(const struct mdm_state *st, const Pb__Publication *pub);

/* After an MDM restore, publications are as old as the backup, but volumes and mappings are not. */
bool mdm_publication_is_stale(const struct mdm_state *st, const Pb__Publication *pub);
bool mdm_reservations_are_orphan(const struct mdm_state *st, const Pb__Volume *vol);

#endif
