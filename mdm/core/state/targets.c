// SPDX-License-Identifier: MIT
#include "mdm/core/state/targets.h"

#include <stdlib.h>

#include "mdm/core/state/tables.h"
#include "mdm/core/state/vtree.h"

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

const char *mdm_protocol_name(Pb__TargetProtocol protocol)
{
	return protocol == PB__TARGET_PROTOCOL__TARGET_ISCSI ? "iSCSI" : "NVMe/TCP";
}

bool mdm_node_has_portal(const Pb__TargetNode *node, Pb__TargetProtocol protocol)
{
	for (size_t i = 0; i < node->n_portals; i++)
		if (node->portals[i]->protocol == protocol)
			return true;
	return false;
}

void mdm_target_load(const struct mdm_state *st, struct mdm_target_load *ret_load)
{
	const Pb__Targets *t = mdm_targets(st);

	*ret_load = (struct mdm_target_load){0};
	for (size_t i = 0; i < t->n_publications; i++) {
		const Pb__Publication *pub = t->publications[i];
		const Pb__TargetNode *node =
			mdm_target_node(st, pub->next_owner ? pub->next_owner : pub->owner);

		if (node)
			ret_load->volumes[node->index]++;
	}
}

const Pb__TargetNode *mdm_target_choose(const struct mdm_state *st,
					const struct mdm_target_load *load,
					Pb__TargetProtocol protocol, uint64_t excluded,
					bool last_resort)
{
	const Pb__Targets *t = mdm_targets(st);
	const Pb__TargetNode *best = NULL;
	uint32_t best_cost = UINT32_MAX;

	for (size_t i = 0; i < t->n_nodes; i++) {
		const Pb__TargetNode *node = t->nodes[i];
		uint32_t rank = node->fault ? 2 : !!node->drained;
		uint32_t cost = load->volumes[node->index] + rank * MDM_PUBLICATIONS_MAX;

		if (!node->up || (excluded >> node->index & 1) || (rank && !last_resort) ||
		    !mdm_node_has_portal(node, protocol) || !mdm_sdc(st, node->sdc) ||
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
	const Pb__Volume *parts[] = {mdm_volume(st, pub->volume),
				     mdm_volume(st, pub->reservations)};

	for (size_t i = 0; i < 2; i++)
		if (parts[i] && !mdm_pool_available(st, MDM_PLACED_BY(parts[i])))
			return parts[i]->pool;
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
