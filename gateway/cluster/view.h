/* SPDX-License-Identifier: MIT */
/* Immutable, reference-counted version of the cluster map. Versions share unchanged objects. */
#ifndef ASHLAR_GATEWAY_CLUSTER_VIEW_H
#define ASHLAR_GATEWAY_CLUSTER_VIEW_H

#include <stdatomic.h>
#include <stdbool.h>
#include <wchar.h>

#include "proto/mgmt/objects.pb-c.h"

#define GW_KIND(name) PB__KIND__KIND_##name
#define GW_KINDS (GW_KIND(CLASS) + 1)

struct gw_object {
	atomic_uint refs;
	uint64_t id;
	const char *name; /* NULL for mappings */
	wchar_t name_hash;
	void *pb;
};

/* Sorted by id and terminated by NULL. */
struct gw_table {
	struct gw_object **objects;
	void **messages;      /* in a view, the pb of each object; else NULL */
	wchar_t *name_hashes; /* of a view's volumes, for wmemchr(); else NULL */
	size_t count;
};

struct gw_view {
	atomic_uint refs;
	uint64_t version;
	uint64_t layout_version; /* since then, the map changed only in volumes and mappings */
	struct gw_table table[GW_KINDS]; /* KIND_NONE holds the system */
	const Pb__Mapping **mappings_by_volume;
	Pb__Map map; /* the same objects, borrowed from the tables */
};

#define GW_EACH_IN(t, o)                                                                           \
	for (struct gw_object **o##_at = (t)->objects, *(o); ((o) = *o##_at); o##_at++)
#define GW_EACH(view, kind, o) GW_EACH_IN(&(view)->table[kind], o)

/* Copies @pb. */
struct gw_object *gw_object_new(const void *pb);
/* The same for a message that has no id of its own. */
struct gw_object *gw_object_with_id(const void *pb, uint64_t id);
/* Empty, with @room for objects. */
struct gw_table gw_table_new(size_t room);
/* Takes over @o. */
void gw_table_insert(struct gw_table *t, struct gw_object *o);
/* The index of the first object whose id is above @id, or else t->count. */
size_t gw_table_seek_above(const struct gw_table *t, uint64_t id);
const struct gw_object *gw_table_find(const struct gw_table *t, uint64_t id);
/* The index of the first object from @from on that has @name, or else t->count. */
size_t gw_table_seek_name(const struct gw_table *t, size_t from, const char *name);
/* Accepts a zeroed table. */
void gw_table_done(struct gw_table *t);

/* Applies a full map, or a delta to @base (which may be NULL for a full map). */
struct gw_view *gw_view_new(const struct gw_view *base, const Pb__Map *map);
/* What the tenant of @scope sees of @all. Shares the objects that it sees unchanged. */
struct ash_tenant_scope;
struct gw_view *gw_view_narrow(const struct gw_view *all, const struct ash_tenant_scope *scope);
/* Both accept NULL. */
struct gw_view *gw_view_ref(struct gw_view *view);
void gw_view_unref(struct gw_view *view);

/* NULL if there is none. */
const struct gw_object *gw_view_find(const struct gw_view *view, Pb__Kind kind, uint64_t id);
const struct gw_object *gw_view_system(const struct gw_view *view);
/* Never NULL. */
const char *gw_view_name(const struct gw_view *view, Pb__Kind kind, uint64_t id);
const Pb__Mapping *const *gw_view_mappings(const struct gw_view *view, uint64_t volume,
					   size_t *ret_count);
const Pb__Mapping *gw_view_mapping(const struct gw_view *view, uint64_t volume, uint64_t sdc);
/* True if @o is @owner, is contained in it, or is a volume mapped to it. */
bool gw_view_belongs(const struct gw_view *view, Pb__Kind kind, const struct gw_object *o,
		     uint64_t owner);

#endif
