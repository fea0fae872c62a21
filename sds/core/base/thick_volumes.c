// SPDX-License-Identifier: MIT
#include "sds/core/base/thick_volumes.h"

#include <stdlib.h>

#include "common/base/clean.h"

static void set_first(struct thick_volumes *index, uint64_t vtree, struct thick_volume *first)
{
	if (!first)
		ash_htab_remove(&index->by_vtree, vtree);
	else if (ash_htab_put(&index->by_vtree, vtree, first))
		abort();
}

static void drop(struct thick_volumes *index, struct thick_volume *entry)
{
	struct thick_volume *first = ash_htab_get(&index->by_vtree, entry->vtree), **link = &first;

	while (*link != entry)
		link = &(*link)->next;
	*link = entry->next;
	set_first(index, entry->vtree, first);
	free(entry);
}

void thick_volumes_follow(struct thick_volumes *index, const struct ash_map *map, uint64_t id)
{
	const struct ash_map_volume *vol = ash_map_volume(map, id);
	struct thick_volume *entry = ash_htab_remove(&index->by_id, id);

	if (entry)
		drop(index, entry);
	if (!vol || vol->thin)
		return;
	entry = ash_xcalloc(1, sizeof(*entry));
	*entry = (struct thick_volume){id, vol->vtree, ash_htab_get(&index->by_vtree, vol->vtree)};
	set_first(index, vol->vtree, entry);
	if (ash_htab_put(&index->by_id, id, entry))
		abort();
}

void thick_volumes_done(struct thick_volumes *index)
{
	struct thick_volume *entry;

	for (size_t at = 0; (entry = ash_htab_next(&index->by_id, &at, NULL));)
		free(entry);
	ash_htab_done(&index->by_id);
	ash_htab_done(&index->by_vtree);
}
