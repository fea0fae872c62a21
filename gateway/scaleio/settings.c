// SPDX-License-Identifier: MIT
/*
 * ScaleIO settings that Ashlar stores for its clients. The catalog lists them with their defaults.
 * Any other value is kept as JSON text in an annotation of the object, or in a label of a volume.
 */
#include <string.h>

#include "common/base/gate.h"
#include "gateway/scaleio/scaleio_int.h"

#define KEY_PREFIX "scaleio/"

static json_t *defaults_of(const struct api_type *type)
{
	return json_object_get(json_object_get(api_catalog, "settings"), type->name);
}

static Pb__VolumeLabel *const *stored(const void *pb, size_t *ret_count)
{
	const ProtobufCMessageDescriptor *d = ((const ProtobufCMessage *)pb)->descriptor;
	const ProtobufCFieldDescriptor *f = protobuf_c_message_descriptor_get_field_by_name(
		d, d == &pb__volume__descriptor ? "labels" : "annotations");

	*ret_count =
		f ? *(const size_t *)(const void *)((const char *)pb + f->quantifier_offset) : 0;
	return f ? *(Pb__VolumeLabel *const *const *)(const void *)((const char *)pb + f->offset)
		 : NULL;
}

json_t *api_stored(const void *pb)
{
	size_t count;
	Pb__VolumeLabel *const *labels = stored(pb, &count);
	json_t *values = json_object();

	for (size_t i = 0; i < count; i++) {
		const char *name = gw_after(labels[i]->key, KEY_PREFIX);

		if (name)
			gw_set(values, name, json_loads(labels[i]->value, JSON_DECODE_ANY, NULL));
	}
	return values;
}

void api_describe_settings(const struct api_type *type, const void *pb, json_t *json)
{
	json_auto_t *values = defaults_of(type) ? api_stored(pb) : NULL;
	const char *name;
	json_t *fallback;

	/* Anyone who manages volumes can write labels, and clients decode types strictly. */
	json_object_foreach(defaults_of(type), name, fallback) {
		json_t *value = json_object_get(values, name);
		bool fits = value && (json_is_null(fallback) ||
				      json_typeof(value) == json_typeof(fallback) ||
				      (json_is_boolean(value) && json_is_boolean(fallback)));

		json_object_set_nocheck(json, name, fits ? value : fallback);
	}
}

static json_t *value_of(const struct api_call *c, const struct api_param *p)
{
	uint64_t number = api_number(c, p->key);
	const char *choice = p->choices;
	json_t *digits;

	if (p->type == API_BOOL)
		return json_boolean(number);
	if (p->type == API_NUMBER)
		return json_integer((json_int_t)number);
	while (number--)
		choice = strchr(choice, '|') + 1;
	digits = json_loadb(choice, strcspn(choice, "|"), JSON_DECODE_ANY, NULL);
	return digits ? digits : json_stringn(choice, strcspn(choice, "|"));
}

json_t *api_settings_given(const struct api_call *c)
{
	json_t *values = json_object();

	for (const struct api_param *p = c->action->params; p && p->key; p++)
		if (p->stores && api_has(c, p->key))
			gw_set(values, p->stores, value_of(c, p));
	return values;
}

void api_labels_init(struct api_labels *l, const struct api_type *type, const void *pb,
		     const json_t *values)
{
	json_auto_t *current = pb ? api_stored(pb) : NULL;
	const char *name;
	json_t *value;

	memset(l, 0, sizeof(*l));
	json_object_foreach((json_t *)values, name, value) {
		bool plain = json_is_null(value) ||
			     json_equal(value, json_object_get(defaults_of(type), name));
		json_t *old = json_object_get(current, name);
		size_t i = l->count;

		if (plain ? !old : json_equal(value, old))
			continue;
		if (++l->count > API_LABELS_MAX)
			abort();
		snprintf(l->keys[i], sizeof(l->keys[i]), KEY_PREFIX "%s", name);
		if (!plain)
			json_dumpb(value, l->values[i], sizeof(l->values[i]) - 1,
				   JSON_ENCODE_ANY | JSON_COMPACT);
		pb__volume_label__init(&l->labels[i]);
		l->labels[i].key = l->keys[i];
		l->labels[i].value = l->values[i];
		l->list[i] = &l->labels[i];
	}
}

static bool label_volume(struct api_call *c, uint64_t id, const struct api_labels *l)
{
	Pb__CmdVolumeLabel cmd = PB__CMD_VOLUME_LABEL__INIT;
	Pb__VolumeLabel *set[API_LABELS_MAX];
	char *removed[API_LABELS_MAX];

	cmd.volume = id;
	cmd.set = set;
	cmd.remove = removed;
	for (size_t i = 0; i < l->count; i++) {
		if (*l->list[i]->value)
			set[cmd.n_set++] = l->list[i];
		else
			removed[cmd.n_remove++] = l->list[i]->key;
	}
	return api_command(c, PB__COMMAND__C_VOLUME_LABEL, &cmd);
}

bool api_store_values(struct api_call *c, const struct api_type *type, const struct gw_object *o,
		      json_t *values)
{
	Pb__CmdAnnotate cmd = PB__CMD_ANNOTATE__INIT;
	struct api_labels l;

	api_labels_init(&l, type, o->pb, values);
	json_decref(values);
	if (!l.count)
		return api_already_set(c);
	if (type == &api_volume)
		return label_volume(c, o->id, &l);
	cmd.kind = type->kind;
	cmd.id = o->id;
	cmd.set = l.list;
	cmd.n_set = l.count;
	return api_command(c, PB__COMMAND__C_ANNOTATE, &cmd);
}

bool api_store(struct api_call *c)
{
	gw_set_id(c->result, "id", c->object->id);
	return api_store_values(c, c->type, c->object, api_settings_given(c));
}

bool api_store_initial(struct api_call *c, json_t *values)
{
	struct gw_object fresh = {.id = c->created};

	/* Creating objects with these parameters worked before the feature existed. */
	if (!api_has_feature(c->r, ASH_GATE_SETTINGS)) {
		struct api_labels l;

		api_labels_init(&l, c->type, NULL, values);
		json_decref(values);
		if (l.count)
			gw_set_text(
				c->result, "note",
				"some settings were ignored; they need `ashlar system upgrade`");
		return true;
	}
	return api_store_values(c, c->type, &fresh, values) || api_undo_create(c, fresh.id);
}
