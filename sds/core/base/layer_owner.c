// SPDX-License-Identifier: MIT
#include "sds/core/base/layer_owner.h"

#include <stdlib.h>

static void claim_chain(struct sds *s, const struct ash_map_volume *vol)
{
	const struct ash_map_layer *l = ash_map_layer(s->map, vol->next_layer ?: vol->layer);

	for (; l && !l->fork && !ash_htab_get(&s->layer_owners, l->id); l = l->parent)
		/* NOLINTNEXTLINE(performance-no-int-to-ptr): an id, never dereferenced */
		if (ash_htab_put(&s->layer_owners, l->id, (void *)(uintptr_t)vol->id))
			abort();
}

uint64_t layer_owner(struct sds *s, uint64_t layer)
{
	const struct ash_map_volume *vol = ash_map_volume_by_node(s->map, layer);

	if (vol && vol->layer == layer)
		return vol->id;
	if (!s->layer_owners.room) {
		if (ash_htab_reserve(&s->layer_owners, 1))
			abort();
		for (vol = NULL; (vol = ash_map_next_volume(s->map, vol ? vol->id : 0));)
			if (!vol->snapshot)
				claim_chain(s, vol);
	}
	return (uintptr_t)ash_htab_get(&s->layer_owners, layer);
}

void layer_owners_forget(struct sds *s)
{
	ash_htab_done(&s->layer_owners);
	s->layer_owners = (struct ash_htab){0};
}
