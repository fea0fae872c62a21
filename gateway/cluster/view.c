// SPDX-License-Identifier: MIT
#include "gateway/cluster/view.h"

#include <string.h>

#include "common/base/clean.h"
#include "common/base/hash.h"
#include "common/base/htab.h"
#include "common/map/tenants/tenant.h"
#include "gateway/cluster/link.h"

static const void *field(const ProtobufCMessage *m, const char *name)
{
	const ProtobufCFieldDescriptor *f =
		protobuf_c_message_descriptor_get_field_by_name(m->descriptor, name);

	return f ? (const char *)m + f->offset : NULL;
}

/* The system has no id of its own: the first half of its UUID serves as one. */
static uint64_t system_id(const Pb__System *sys)
{
	uint64_t id = 0;

	for (size_t i = 0; i < sizeof(id) && i < sys->uuid.len; i++)
		id = id << 8 | sys->uuid.data[i];
	return id;
}

static wchar_t hash_name(const char *name)
{
	return name ? (wchar_t)(ash_hash64(name, strlen(name)) & INT32_MAX) : 0;
}

struct gw_object *gw_object_with_id(const void *pb, uint64_t id)
{
	struct gw_object *o = ash_xcalloc(1, sizeof(*o));
	const char *const *name;

	o->refs = 1;
	o->pb = ash_pb_clone(pb);
	o->id = id;
	name = field(o->pb, "name");
	o->name = name ? *name : NULL;
	o->name_hash = hash_name(o->name);
	return o;
}

struct gw_object *gw_object_new(const void *pb)
{
	const uint64_t *id = field(pb, "id");

	return gw_object_with_id(pb, id ? *id : system_id(pb));
}

static int compare(uint64_t a, uint64_t b)
{
	return (a > b) - (a < b);
}

static int by_id(const void *a, const void *b)
{
	return compare((*(struct gw_object *const *)a)->id, (*(struct gw_object *const *)b)->id);
}

static int by_volume(const void *a, const void *b)
{
	const Pb__Mapping *x = *(Pb__Mapping *const *)a, *y = *(Pb__Mapping *const *)b;

	return x->volume == y->volume ? compare(x->id, y->id) : compare(x->volume, y->volume);
}

struct gw_table gw_table_new(size_t room)
{
	return (struct gw_table){.objects = ash_xcalloc(room + 1, sizeof(struct gw_object *))};
}

void gw_table_insert(struct gw_table *t, struct gw_object *o)
{
	size_t at = gw_table_seek_above(t, o->id);

	t->objects = ash_xrealloc(t->objects, (t->count + 2) * sizeof(*t->objects));
	memmove(t->objects + at + 1, t->objects + at, (t->count - at) * sizeof(*t->objects));
	t->objects[at] = o;
	t->objects[++t->count] = NULL;
}

const struct gw_object *gw_table_find(const struct gw_table *t, uint64_t id)
{
	const struct gw_object *key = &(struct gw_object){.id = id};
	struct gw_object **found = bsearch(&key, t->objects, t->count, sizeof(*t->objects), by_id);

	return found ? *found : NULL;
}

size_t gw_table_seek_above(const struct gw_table *t, uint64_t id)
{
	size_t first = 0, end = t->count;

	while (first < end) {
		size_t middle = (first + end) / 2;

		if (t->objects[middle]->id <= id)
			first = middle + 1;
		else
			end = middle;
	}
	return first;
}

size_t gw_table_seek_name(const struct gw_table *t, size_t from, const char *name)
{
	wchar_t hash = hash_name(name);

	for (; from < t->count; from++) {
		if (t->name_hashes) {
			const wchar_t *hit = wmemchr(t->name_hashes + from, hash, t->count - from);

			if (!hit)
				break;
			from = (size_t)(hit - t->name_hashes);
		}
		if (t->objects[from]->name && !strcmp(t->objects[from]->name, name))
			return from;
	}
	return t->count;
}

static void object_unref(struct gw_object *o)
{
	if (--o->refs)
		return;
	ash_pb_free(o->pb);
	free(o);
}

void gw_table_done(struct gw_table *t)
{
	for (size_t i = 0; i < t->count; i++)
		object_unref(t->objects[i]);
	free(t->objects);
	free(t->messages);
	free(t->name_hashes);
}

static void append(struct gw_table *t, struct gw_object *o)
{
	t->messages[t->count] = o->pb;
	t->objects[t->count++] = o;
}

static struct gw_table merge(const struct gw_table *old, void *const *changed, size_t count,
			     const struct ash_htab *removed)
{
	struct gw_table t = gw_table_new(old->count + count);
	struct gw_object **fresh = ash_xcalloc(count + 1, sizeof(*fresh));
	size_t next = 0;

	t.messages = ash_xcalloc(old->count + count + 1, sizeof(*t.messages));
	for (size_t i = 0; i < count; i++)
		fresh[i] = gw_object_new(changed[i]);
	qsort(fresh, count, sizeof(*fresh), by_id);
	for (size_t i = 0; i < old->count; i++) {
		struct gw_object *o = old->objects[i];

		while (next < count && fresh[next]->id < o->id)
			append(&t, fresh[next++]);
		if ((next < count && fresh[next]->id == o->id) || ash_htab_get(removed, o->id))
			continue;
		o->refs++;
		append(&t, o);
	}
	while (next < count)
		append(&t, fresh[next++]);
	free(fresh);
	return t;
}

/* The volumes and clients of imports, targets and replication, which the CLI hides too. */
static bool is_internal(const struct gw_view *view, Pb__Kind kind, const void *pb)
{
	const Pb__Mapping *mapping = pb;

	if (kind == GW_KIND(VOLUME))
		return ((const Pb__Volume *)pb)->owner;
	if (kind == GW_KIND(SDC))
		return ((const Pb__Sdc *)pb)->temporary;
	return !gw_view_find(view, GW_KIND(VOLUME), mapping->volume) ||
	       !gw_view_find(view, GW_KIND(SDC), mapping->sdc);
}

static bool any_internal(const struct gw_view *view, Pb__Kind kind, const void *list, size_t count)
{
	for (size_t i = 0; i < count; i++)
		if (is_internal(view, kind, ((void *const *)list)[i]))
			return true;
	return false;
}

static void drop_internal(struct gw_view *view, Pb__Kind kind)
{
	struct gw_table *t = &view->table[kind];
	size_t count = t->count;

	t->count = 0;
	for (size_t i = 0; i < count; i++) {
		if (is_internal(view, kind, t->objects[i]->pb))
			object_unref(t->objects[i]);
		else
			append(t, t->objects[i]);
	}
	t->objects[t->count] = NULL;
}

/* Every change makes a new view, so this is an array: a hash table would cost more to build. */
static void index_names(struct gw_table *t)
{
	t->name_hashes = ash_xcalloc(t->count + 1, sizeof(*t->name_hashes));
	for (size_t i = 0; i < t->count; i++)
		t->name_hashes[i] = t->objects[i]->name_hash;
}

static void index_mappings(struct gw_view *view, const struct gw_view *base)
{
	const struct gw_table *t = &view->table[GW_KIND(MAPPING)],
			      *old = &base->table[GW_KIND(MAPPING)];
	size_t bytes = t->count * sizeof(void *);

	view->mappings_by_volume = ash_xcalloc(t->count + 1, sizeof(*view->mappings_by_volume));
	if (t->count && t->count == old->count && !memcmp(t->objects, old->objects, bytes)) {
		memcpy(view->mappings_by_volume, base->mappings_by_volume, bytes);
		return;
	}
	for (size_t i = 0; i < t->count; i++)
		view->mappings_by_volume[i] = t->objects[i]->pb;
	qsort(view->mappings_by_volume, t->count, sizeof(*view->mappings_by_volume), by_volume);
}

#define LEND(KIND, field)                                                                          \
	do {                                                                                       \
		view->map.field = (void *)view->table[GW_KIND(KIND)].messages;                     \
		view->map.n_##field = view->table[GW_KIND(KIND)].count;                            \
	} while (0)

static void lend_to_map(struct gw_view *view)
{
	pb__map__init(&view->map);
	view->map.version = view->version;
	view->map.system = view->table[GW_KIND(NONE)].messages[0];
	LEND(DOMAIN, domains);
	LEND(FAULT_SET, fault_sets);
	LEND(SDS, sdss);
	LEND(DEVICE, devices);
	LEND(POOL, pools);
	LEND(VOLUME, volumes);
	LEND(SDC, sdcs);
	LEND(MAPPING, mappings);
	LEND(FENCE, fences);
	LEND(DELETED_VOLUME, deleted_volumes);
	LEND(MDM, mdms);
	LEND(SNAPSHOT_POLICY, snapshot_policies);
	LEND(TENANT, tenants);
	LEND(CLASS, classes);
}

/* An empty delta stands for a change that the map does not show, such as a replication role. */
static bool has_only_volumes(const Pb__Map *map)
{
	return map->base_version && (map->n_volumes || map->n_mappings || map->n_removed) &&
	       !map->system && !map->n_pools && !map->n_sdss && !map->n_devices && !map->n_rows &&
	       !map->n_tenants && !map->n_classes;
}

struct gw_view *gw_view_new(const struct gw_view *base, const Pb__Map *map)
{
	static const struct gw_view empty;
	const struct {
		const void *list;
		size_t count;
	} changed[GW_KINDS] = {
		[GW_KIND(NONE)] = {&map->system, map->system != NULL},
		[GW_KIND(DOMAIN)] = {map->domains, map->n_domains},
		[GW_KIND(FAULT_SET)] = {map->fault_sets, map->n_fault_sets},
		[GW_KIND(SDS)] = {map->sdss, map->n_sdss},
		[GW_KIND(DEVICE)] = {map->devices, map->n_devices},
		[GW_KIND(POOL)] = {map->pools, map->n_pools},
		[GW_KIND(VOLUME)] = {map->volumes, map->n_volumes},
		[GW_KIND(SDC)] = {map->sdcs, map->n_sdcs},
		[GW_KIND(MAPPING)] = {map->mappings, map->n_mappings},
		[GW_KIND(FENCE)] = {map->fences, map->n_fences},
		[GW_KIND(DELETED_VOLUME)] = {map->deleted_volumes, map->n_deleted_volumes},
		[GW_KIND(MDM)] = {map->mdms, map->n_mdms},
		[GW_KIND(SNAPSHOT_POLICY)] = {map->snapshot_policies, map->n_snapshot_policies},
		[GW_KIND(TENANT)] = {map->tenants, map->n_tenants},
		[GW_KIND(CLASS)] = {map->classes, map->n_classes},
	};
	struct gw_view *view = ash_xcalloc(1, sizeof(*view));

	if (!base || !map->base_version)
		base = &empty;
	view->refs = 1;
	view->version = map->version;
	view->layout_version = has_only_volumes(map) ? base->layout_version : map->version;
	for (unsigned kind = 0; kind < GW_KINDS; kind++) {
		struct ash_htab removed = {0};

		for (size_t i = 0; i < map->n_removed; i++)
			if (map->removed[i]->kind == kind &&
			    ash_htab_put(&removed, map->removed[i]->id, view))
				abort();
		view->table[kind] = merge(&base->table[kind], changed[kind].list,
					  changed[kind].count, &removed);
		ash_htab_done(&removed);
	}
	/* @base has nothing internal, and a pass over every mapping is slow. */
	if (map->n_removed || any_internal(view, GW_KIND(VOLUME), map->volumes, map->n_volumes) ||
	    any_internal(view, GW_KIND(SDC), map->sdcs, map->n_sdcs) ||
	    any_internal(view, GW_KIND(MAPPING), map->mappings, map->n_mappings)) {
		drop_internal(view, GW_KIND(VOLUME));
		drop_internal(view, GW_KIND(SDC));
		drop_internal(view, GW_KIND(MAPPING));
	}
	index_names(&view->table[GW_KIND(VOLUME)]);
	index_mappings(view, base);
	lend_to_map(view);
	return view;
}

static struct gw_table narrow(const struct gw_table *all, Pb__Kind kind,
			      const struct ash_tenant_scope *scope)
{
	struct gw_table t = {.objects = ash_xrealloc(NULL, (all->count + 1) * sizeof(*t.objects))};

	for (size_t i = 0; i < all->count; i++) {
		void *shown = ash_tenant_object(scope, kind, all->messages[i]);

		if (shown == all->messages[i]) {
			all->objects[i]->refs++;
			t.objects[t.count++] = all->objects[i];
		} else if (shown) {
			t.objects[t.count++] = gw_object_new(shown);
			ash_pb_free(shown);
		}
	}
	t.objects = ash_xrealloc(t.objects, (t.count + 1) * sizeof(*t.objects));
	t.objects[t.count] = NULL;
	t.messages = ash_xcalloc(t.count + 1, sizeof(*t.messages));
	for (size_t i = 0; i < t.count; i++)
		t.messages[i] = t.objects[i]->pb;
	return t;
}

struct gw_view *gw_view_narrow(const struct gw_view *all, const struct ash_tenant_scope *scope)
{
	struct gw_view *view = ash_xcalloc(1, sizeof(*view));

	view->refs = 1;
	view->version = all->version;
	view->layout_version = all->layout_version;
	for (unsigned kind = 0; kind < GW_KINDS; kind++)
		view->table[kind] = narrow(&all->table[kind], kind, scope);
	index_names(&view->table[GW_KIND(VOLUME)]);
	index_mappings(view, all);
	lend_to_map(view);
	return view;
}

struct gw_view *gw_view_ref(struct gw_view *view)
{
	if (view)
		view->refs++;
	return view;
}

void gw_view_unref(struct gw_view *view)
{
	if (!view || --view->refs)
		return;
	for (unsigned kind = 0; kind < GW_KINDS; kind++)
		gw_table_done(&view->table[kind]);
	free(view->mappings_by_volume);
	free(view);
}

const struct gw_object *gw_view_find(const struct gw_view *view, Pb__Kind kind, uint64_t id)
{
	return gw_table_find(&view->table[kind], id);
}

const struct gw_object *gw_view_system(const struct gw_view *view)
{
	return view->table[GW_KIND(NONE)].objects[0];
}

const char *gw_view_name(const struct gw_view *view, Pb__Kind kind, uint64_t id)
{
	const struct gw_object *o = gw_view_find(view, kind, id);

	return o ? o->name : "";
}

const Pb__Mapping *const *gw_view_mappings(const struct gw_view *view, uint64_t volume,
					   size_t *ret_count)
{
	const Pb__Mapping **all = view->mappings_by_volume;
	size_t first = 0, end = view->table[GW_KIND(MAPPING)].count;

	while (first < end) {
		size_t middle = (first + end) / 2;

		if (all[middle]->volume < volume)
			first = middle + 1;
		else
			end = middle;
	}
	while (all[end] && all[end]->volume == volume)
		end++;
	*ret_count = end - first;
	return all + first;
}

const Pb__Mapping *gw_view_mapping(const struct gw_view *view, uint64_t volume, uint64_t sdc)
{
	size_t count;
	const Pb__Mapping *const *mappings = gw_view_mappings(view, volume, &count);

	for (size_t i = 0; i < count; i++)
		if (mappings[i]->sdc == sdc)
			return mappings[i];
	return NULL;
}

static bool parent_belongs(const struct gw_view *view, Pb__Kind kind, uint64_t id, uint64_t owner)
{
	const struct gw_object *parent = gw_view_find(view, kind, id);

	return parent && gw_view_belongs(view, kind, parent, owner);
}

bool gw_view_belongs(const struct gw_view *view, Pb__Kind kind, const struct gw_object *o,
		     uint64_t owner)
{
	const Pb__Device *device = o->pb;
	const Pb__Volume *volume = o->pb;
	const Pb__Sds *sds = o->pb;

	if (o->id == owner || gw_view_system(view)->id == owner)
		return true;
	switch (kind) {
	case GW_KIND(FAULT_SET):
		return ((const Pb__FaultSet *)o->pb)->domain == owner;
	case GW_KIND(POOL):
		return ((const Pb__Pool *)o->pb)->domain == owner;
	case GW_KIND(SDS):
		return sds->domain == owner || sds->fault_set == owner;
	case GW_KIND(DEVICE):
		return device->pool == owner ||
		       parent_belongs(view, GW_KIND(SDS), device->sds, owner);
	case GW_KIND(VOLUME):
		return volume->vtree == owner ||
		       parent_belongs(view, GW_KIND(POOL), volume->pool, owner) ||
		       gw_view_mapping(view, o->id, owner);
	default:
		return false;
	}
}
