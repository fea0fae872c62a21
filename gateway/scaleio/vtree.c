// SPDX-License-Identifier: MIT
/* VTree: a volume with its snapshots and clones. The map has no such object; it is derived. */
#include "common/base/clean.h"
#include "gateway/scaleio/scaleio_int.h"

static int by_vtree(const void *a, const void *b)
{
	const Pb__Volume *x = *(Pb__Volume *const *)a, *y = *(Pb__Volume *const *)b;

	if (x->vtree != y->vtree)
		return x->vtree < y->vtree ? -1 : 1;
	return (x->id > y->id) - (x->id < y->id);
}

static const Pb__Volume **volumes_by_vtree(struct gw_request *r)
{
	const struct gw_table *t = &r->view->table[GW_KIND(VOLUME)];

	if (r->volumes_by_vtree)
		return r->volumes_by_vtree;
	r->volumes_by_vtree = ash_xcalloc(t->count + 1, sizeof(*r->volumes_by_vtree));
	for (size_t i = 0; i < t->count; i++)
		r->volumes_by_vtree[i] = t->objects[i]->pb;
	qsort(r->volumes_by_vtree, t->count, sizeof(*r->volumes_by_vtree), by_vtree);
	return r->volumes_by_vtree;
}

const Pb__Volume *const *api_vtree_members(struct gw_request *r, uint64_t vtree, size_t *ret_count)
{
	size_t first = 0, end = r->view->table[GW_KIND(VOLUME)].count;
	const Pb__Volume **all = volumes_by_vtree(r);

	while (first < end) {
		size_t middle = (first + end) / 2;

		if (all[middle]->vtree < vtree)
			first = middle + 1;
		else
			end = middle;
	}
	while (all[end] && all[end]->vtree == vtree)
		end++;
	*ret_count = end - first;
	return all + first;
}

/* A VTree is represented by its oldest volume. */
static const struct gw_table *vtrees(struct gw_request *r)
{
	const Pb__Volume **all = volumes_by_vtree(r);
	struct gw_table *t = &r->vtrees;

	if (t->objects)
		return t;
	*t = gw_table_new(r->view->table[GW_KIND(VOLUME)].count);
	for (size_t i = 0; all[i]; i++) {
		if (i && all[i]->vtree == all[i - 1]->vtree)
			continue;
		t->objects[t->count] = gw_object_new(all[i]);
		t->objects[t->count++]->id = all[i]->vtree;
	}
	return t;
}

static void describe(struct gw_request *r, const void *pb, json_t *json)
{
	const Pb__Volume *oldest = pb;
	size_t count;
	const Pb__Volume *const *members = api_vtree_members(r, oldest->vtree, &count);
	json_t *roots = json_array();

	for (size_t i = 0; i < count; i++)
		if (!members[i]->parent)
			json_array_append_new(roots, gw_json_id(members[i]->id));
	gw_set_id(json, "storagePoolId", oldest->pool);
	gw_set_id(json, "baseVolumeId", oldest->id);
	gw_set(json, "rootVolumes", roots);
	gw_set(json, "vtreeMigrationInfo", api_migration_json(r, oldest));
}

static const struct api_action actions[] = {API_MIGRATION_ACTIONS, {0}};

const struct api_type api_vtree = {
	.name = "VTree",
	.noun = "VTree",
	.kind = GW_KIND(VOLUME),
	.table = vtrees,
	.not_found = GW_E_NOT_FOUND,
	.describe = describe,
	.children = API_CHILDREN("Volume"),
	.actions = actions,
};
