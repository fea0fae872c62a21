// SPDX-License-Identifier: MIT
/* Loads the objects of a resource, and shows one. */
#include <stdlib.h>

#include "common/base/hash.h"
#include "gateway/v1/v1.h"

const struct gw_table *v1_objects(struct v1_call *c, const struct v1_resource *resource)
{
	struct v1_loaded *slot = c->loaded;

	if (!resource->load)
		return &c->r->view->table[resource->kind];
	while (slot->resource && slot->resource != resource)
		if (++slot == c->loaded + V1_LOADED_MAX)
			abort();
	if (slot->resource)
		return &slot->table;
	*slot = (struct v1_loaded){resource, gw_table_new(0)};
	return resource->load(c, &slot->table) ? &slot->table : NULL;
}

void v1_insert(struct gw_table *table, uint64_t id, const void *pb)
{
	gw_table_insert(table, gw_object_with_id(pb, id));
}

uint64_t v1_id_of(const void *identity, size_t bytes)
{
	return ash_hash64(identity, bytes) >> 1 | 1;
}

void v1_unload(struct v1_call *c)
{
	for (size_t i = 0; i < V1_LOADED_MAX; i++) {
		gw_table_done(&c->loaded[i].table);
		c->loaded[i] = (struct v1_loaded){0};
	}
}

bool v1_reload(struct v1_call *c)
{
	uint64_t id = c->object ? c->object->id : 0;
	struct gw_request *r = c->r;
	const struct gw_table *table;

	c->object = NULL;
	v1_unload(c);
	gw_sample_unref(r->sample);
	gw_view_unref(r->view);
	r->sample = NULL;
	r->view = NULL;
	if (!gw_load_cluster(r))
		return false;
	if (!id)
		return true;
	table = v1_objects(c, c->resource);
	c->object = table ? gw_table_find(table, id) : NULL;
	return table;
}

json_t *v1_describe(struct v1_call *c, const struct v1_resource *resource,
		    const struct gw_object *o)
{
	const void *report = resource->report ? resource->report(c, o) : NULL;
	json_t *json = json_pack("{s:o}", "id", ash_json_id(o->id));
	char etag[GW_ETAG_BYTES];

	v1_etag(c, resource, o, etag);
	gw_set_text(json, v1_etag_attr.name, etag);
	json_object_update_new(json, ash_attrs_read(resource->table->attrs, o->pb, report));
	if (resource->describe)
		resource->describe(c, o, json);
	return json;
}

bool v1_send_object(struct v1_call *c, const struct v1_resource *resource,
		    const struct gw_object *o)
{
	json_t *json = v1_describe(c, resource, o);

	snprintf(c->r->etag, sizeof(c->r->etag), "%s",
		 json_string_value(json_object_get(json, v1_etag_attr.name)));
	json_object_update(json, c->result);
	return gw_send(c->r, json);
}

uint64_t v1_features(const struct v1_call *c)
{
	return ((const Pb__System *)gw_view_system(c->r->view)->pb)->features;
}

uint64_t v1_count(const struct v1_call *c, Pb__Kind kind, uint64_t owner)
{
	uint64_t count = 0;

	GW_EACH(c->r->view, kind, o)
		count += gw_view_belongs(c->r->view, kind, o, owner);
	return count;
}
