// SPDX-License-Identifier: MIT
#include "mdm/core/state/targets/targets.h"

#include <stdlib.h>

#include "mdm/core/state/migration/tables.h"
#include "mdm/core/state/snapshots/vtree.h"

const Pb__Targets *mdm_targets(const struct mdm_state *st)
{
	static const Pb__Targets none = PB__TARGETS__INIT;

	return st->secrets->targets ? st->secrets->targets : &none;
}

Pb__TargetNode *mdm_target_node(const struct mdm_state *st, uint64_t sdc)
{
	const Pb__Targets *t = mdm_targets(st);

	for (size_t i = 0; i < t->n_nodes; i++)
		if (t->nodes[i]->sdc == sdc)
			return t->nodes[i];
	return NULL;
}

static int compare_volume(const void *key, const void *element)
{
	uint64_t a = *(const uint64_t *)key, b = (*(Pb__Publication *const *)element)->volume;

	return (a > b) - (a < b);
}

Pb__Publication *mdm_publication(const struct mdm_state *st, uint64_t volume)
{
	const Pb__Targets *t = mdm_targets(st);
	Pb__Publication **found;

	if (!t->n_publications)
		return NULL;
	found = bsearch(&volume, t->publications, t->n_publications, sizeof(void *),
			compare_volume);
	return found ? *found : NULL;
}

Pb__Publication *mdm_publication_using(const struct mdm_state *st, uint64_t volume)
{
	const Pb__Volume *vol = mdm_volume(st, volume);

	return mdm_publication(st, vol && vol->owner ? vol->owner : volume);
}

Pb__Publication *mdm_target_or_unit(const struct mdm_state *st, uint64_t id)
{
	const Pb__HostGroup *group = mdm_host_group(st, id);

	return group ? group->target : mdm_publication(st, id);
}

Pb__Publication *mdm_next_target(const struct mdm_state *st, size_t *cursor)
{
	const Pb__Targets *t = mdm_targets(st);

	while (*cursor < t->n_publications)
		if (!t->publications[(*cursor)++]->host_group)
			return t->publications[*cursor - 1];
	if (*cursor - t->n_publications == t->n_groups)
		return NULL;
	return t->groups[(*cursor)++ - t->n_publications]->target;
}

Pb__Publication *mdm_next_unit(const struct mdm_state *st, const Pb__Publication *target,
			       size_t *cursor)
{
	const Pb__Targets *t = mdm_targets(st);

	if (target->reservations)
		return (*cursor)++ ? NULL : (Pb__Publication *)target;
	while (*cursor < t->n_publications)
		if (t->publications[(*cursor)++]->host_group == target->volume)
			return t->publications[*cursor - 1];
	return NULL;
}

const char *mdm_target_noun(const Pb__Publication *target)
{
	return target->reservations ? "volume" : "host group";
}

const char *mdm_target_label(const struct mdm_state *st, const Pb__Publication *target)
{
	const Pb__HostGroup *group = mdm_host_group(st, target->volume);

	return group ? group->name : mdm_name(st, PB__KIND__KIND_VOLUME, target->volume);
}

const char *mdm_protocol_name(Pb__TargetProtocol protocol)
{
	return protocol == PB__TARGET_PROTOCOL__TARGET_ISCSI ? "iSCSI" : "NVMe/TCP";
}

bool mdm_node_can_serve(const struct mdm_state *st, const Pb__TargetNode *node,
			const Pb__Publication *target)
{
	return node && node->up &&
	       ash_node_has_portals(node, target, mdm_host_group(st, target->volume));
}

uint32_t mdm_target_weight(const struct mdm_state *st, const Pb__Publication *target)
{
	uint32_t units = 0;

	MDM_EACH_UNIT(st, target, unit)
		units++;
	return units ? units : 1;
}

void mdm_target_load(const struct mdm_state *st, struct mdm_target_load *ret_load)
{
	*ret_load = (struct mdm_target_load){0};
	MDM_EACH_TARGET(st, target) {
		const Pb__TargetNode *node = mdm_target_node(
			st, target->next_owner ? target->next_owner : target->owner);

		if (node)
			ret_load->volumes[node->index] += mdm_target_weight(st, target);
	}
}

const Pb__TargetNode *mdm_target_choose(const struct mdm_state *st,
					const struct mdm_target_load *load,
					const Pb__Publication *target, const Pb__HostGroup *group,
					uint64_t excluded, bool last_resort)
{
	const Pb__Targets *t = mdm_targets(st);
	const Pb__TargetNode *best = NULL;
	uint32_t best_cost = UINT32_MAX;

	for (size_t i = 0; i < t->n_nodes; i++) {
		const Pb__TargetNode *node = t->nodes[i];
		uint32_t rank = node->fault ? 2 : !!node->drained;
		uint32_t cost = load->volumes[node->index] +
				rank * (MDM_PUBLICATIONS_MAX + MDM_HOST_GROUPS_MAX);

		if (!node->up || (excluded >> node->index & 1) || (rank && !last_resort) ||
		    !ash_node_has_portals(node, target, group) || !mdm_sdc(st, node->sdc) ||
		    cost >= best_cost)
			continue;
		best = node;
		best_cost = cost;
	}
	return best;
}

bool mdm_volume_is_fenced(const struct mdm_state *st, uint64_t volume)
{
	const Pb__Volume *vol = mdm_volume(st, volume);

	MDM_EACH(st, PB__KIND__KIND_FENCE, Pb__Fence, fence)
		if (vol && fence->node == vol->node)
			return false;
	return true;
}

uint64_t mdm_publication_outage(const struct mdm_state *st, const Pb__Publication *pub)
{
	uint64_t available =
		0; /* most units of a group share a pool, and the check visits each PG */

	MDM_EACH_UNIT(st, pub, unit) {
		const Pb__Volume *parts[] = {mdm_volume(st, unit->volume),
					     mdm_volume(st, unit->reservations)};

		for (size_t i = 0; i < 2 && !unit->suspended; i++) {
			if (!parts[i] || MDM_PLACED_BY(parts[i]) == available)
				continue;
			available = MDM_PLACED_BY(parts[i]);
			if (!mdm_pool_available(st, available))
				return parts[i]->pool;
		}
	}
	return 0;
}

bool mdm_publication_is_stale(const struct mdm_state *st, const Pb__Publication *pub)
{
	return !mdm_volume(st, pub->volume) || !mdm_volume(st, pub->reservations);
}

bool mdm_reservations_are_orphan(const struct mdm_state *st, const Pb__Volume *vol)
{
	const Pb__Publication *pub;

	if (!mdm_holds_reservations(st, vol))
		return false;
	pub = mdm_publication(st, vol->owner);
	return !pub || pub->reservations != vol->id;
}
