/* SPDX-License-Identifier: MIT */
/*
 * Target nodes, publications and host groups. They hold secrets, so no map contains them.
 *
 * A target is what hosts log in to and what a node owns: a publication outside any host group, or
 * a HostGroup.target. Its units are the publications that it serves: itself, or the group's
 * members.
 */
#ifndef ASHLAR_MDM_CORE_STATE_TARGETS_H
#define ASHLAR_MDM_CORE_STATE_TARGETS_H

#include "common/map/replication/replication.h"
#include "common/map/targets/host_group.h"
#include "common/map/targets/nvme_tls.h"
#include "mdm/core/state/hooks.h"
#include "mdm/core/state/state.h"

#define MDM_TARGET_NODES_MAX 63
#define MDM_PORTALS_MAX 16 /* per node */
#define MDM_PUBLICATIONS_MAX 1024
#define MDM_HOST_GROUPS_MAX 256
#define MDM_INITIATORS_MAX 128	     /* per target */
#define MDM_TARGETS_BYTES (8u << 20) /* encoded; they must fit in one frame */

Pb__TargetNode *mdm_target_node(const struct mdm_state *st, uint64_t sdc);

static inline Pb__HostGroup *mdm_host_group(const struct mdm_state *st, uint64_t id)
{
	return ash_host_group(mdm_targets(st), id);
}

/* The target of the host group @id, or else the publication of the volume @id, or NULL. */
Pb__Publication *mdm_target_or_unit(const struct mdm_state *st, uint64_t id);
/* For the loops below. Each returns NULL at the end, and advances *@cursor, which starts at 0. */
Pb__Publication *mdm_next_target(const struct mdm_state *st, size_t *cursor);
Pb__Publication *mdm_next_unit(const struct mdm_state *st, const Pb__Publication *target,
			       size_t *cursor);

/* NOLINTBEGIN(bugprone-macro-parentheses): the arguments are names that the loops declare */
#define MDM_EACH_RESULT(it, next)                                                                  \
	for (size_t it##_at = 0, it##_once = 1; it##_once; it##_once = 0)                          \
		for (Pb__Publication *it = next; it; it = next)
#define MDM_EACH_TARGET(st, it) MDM_EACH_RESULT(it, mdm_next_target(st, &it##_at))
/* The only unit of a member of a host group is that member. */
#define MDM_EACH_UNIT(st, target, it) MDM_EACH_RESULT(it, mdm_next_unit(st, target, &it##_at))
/* NOLINTEND(bugprone-macro-parentheses) */

/* For messages: "volume" or "host group", and its name. */
const char *mdm_target_noun(const Pb__Publication *target);
const char *mdm_target_label(const struct mdm_state *st, const Pb__Publication *target);

/* Reservation volumes belong to a volume; other hidden ones to an SDC or replication group. */
static inline bool mdm_holds_reservations(const struct mdm_state *st, const Pb__Volume *vol)
{
	return vol->owner && mdm_volume(st, vol->owner);
}

const char *mdm_protocol_name(Pb__TargetProtocol protocol);
/* Whether @node, which may be NULL, is up and has a portal for @target. */
bool mdm_node_can_serve(const struct mdm_state *st, const Pb__TargetNode *node,
			const Pb__Publication *target);

/* The volumes that each node owns or is about to own, by TargetNode.index. */
struct mdm_target_load {
	uint32_t volumes[MDM_TARGET_NODES_MAX + 1];
};
/* Its units. An empty host group counts as one, so that new groups spread over the nodes. */
uint32_t mdm_target_weight(const struct mdm_state *st, const Pb__Publication *target);
void mdm_target_load(const struct mdm_state *st, struct mdm_target_load *ret_load);
/*
 * The node that is up, has portals for @target and @group, and the fewest volumes; or NULL.
 * @excluded: a bit per TargetNode.index. Drained nodes, and after them faulty ones, are a last
 * resort, and only if @last_resort.
 */
const Pb__TargetNode *mdm_target_choose(const struct mdm_state *st,
					const struct mdm_target_load *load,
					const Pb__Publication *target, const Pb__HostGroup *group,
					uint64_t excluded, bool last_resort);

/* False while an SDS may still execute I/O of a former owner of @volume. */
bool mdm_volume_is_fenced(const struct mdm_state *st, uint64_t volume);

/*
 * A pool of the mapped volumes of @pub's units that has unavailable PGs, or 0. A fence may not
 * complete in such a pool, so a move could only make the outage worse.
 */
uint64_t mdm_publication_outage(const struct mdm_state *st, const Pb__Publication *pub);

/* After an MDM restore, publications are as old as the backup, but volumes and mappings are not. */
bool mdm_publication_is_stale(const struct mdm_state *st, const Pb__Publication *pub);
bool mdm_reservations_are_orphan(const struct mdm_state *st, const Pb__Volume *vol);

#endif
