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

void v1_insert_all(struct gw_table *table, const struct ash_view *view,
		   const struct ash_facts *facts)
{
	ASH_EACH(void, object, ash_facts_list(facts, view->list))
		v1_insert(table, ash_field_number(ash_field_find(object, view->id), 0), object);
}

uint64_t v1_id_of(const void *identity, size_t bytes)
{
	return ash_hash64(identity, bytes) >> 1 | 1;
}

static void forget_facts(struct v1_call *c)
{
	ash_facts_done(&c->facts);
	gw_sample_unref(c->facts_sample);
	c->facts_sample = NULL;
}

struct ash_facts *v1_facts(struct v1_call *c)
{
	const Pb__Targets *targets = c->targets ? c->targets->query->targets : NULL;

	if (c->facts_sample != c->r->sample || c->facts.targets != targets) {
		forget_facts(c);
		c->facts = gw_facts(c->r);
		c->facts.targets = targets;
		c->facts_sample = c->r->sample;
		c->facts_sample->refs++;
	}
	c->facts.security = c->security;
	return &c->facts;
}

struct ash_subject v1_subject(struct v1_call *c, const struct v1_resource *resource,
			      const struct gw_object *o)
{
	return ash_view_subject(resource->view, v1_facts(c), ASH_API, o->pb);
}

void v1_unload(struct v1_call *c)
{
	forget_facts(c);
	ash_pb_free(c->targets);
	c->targets = NULL;
	c->security = NULL;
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

json_t *v1_show(const struct ash_attr *rows, const void *message)
{
	return ash_view_object(rows, &(struct ash_subject){.audience = ASH_API}, message);
}

json_t *v1_describe(struct v1_call *c, const struct v1_resource *resource,
		    const struct gw_object *o)
{
	const void *report = resource->report ? resource->report(c, o) : NULL;
	json_t *json = json_pack("{s:o}", "id", ash_json_id(o->id));
	char etag[GW_ETAG_BYTES];

	v1_etag(c, resource, o, etag);
	gw_set_text(json, v1_etag_attr.name, etag);
	if (resource->view) {
		struct ash_subject s = v1_subject(c, resource, o);

		ash_view_add(json, resource->view, &s, NULL);
		return json;
	}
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

struct ash_gate_set v1_gate(const struct v1_call *c)
{
	const Pb__System *system = gw_view_system(c->r->view)->pb;

	return ASH_GATE_OF(system);
}

uint64_t v1_features(const struct v1_call *c)
{
	return v1_gate(c).bits;
}
