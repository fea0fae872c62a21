// SPDX-License-Identifier: MIT
/* Annotations: settings of management software that the MDM stores but does not interpret. */
#include <assert.h>
#include <string.h>

#include "common/base/clean.h"
#include "mdm/core/apply/attachments.h"

#define ANNOTATIONS_BYTES 2048 /* per object */

/* A view of an object's repeated field "annotations". */
struct annotated {
	void *object; /* NULL if there is none, or its kind has no such field */
	Pb__VolumeLabel ***list;
	size_t *count;
};

static struct annotated find(const struct mdm_state *st, const Pb__CmdAnnotate *c)
{
	ProtobufCMessage *m = NULL;
	const ProtobufCFieldDescriptor *f;

	if (c->kind == PB__KIND__KIND_NONE)
		m = (ProtobufCMessage *)st->system;
	else if (mdm_kind_info((int)c->kind))
		m = mdm_find(st, (int)c->kind, c->id);
	f = m ? protobuf_c_message_descriptor_get_field_by_name(m->descriptor, "annotations")
	      : NULL;
	if (!f)
		return (struct annotated){0};
	return (struct annotated){m, (void *)((char *)m + f->offset),
				  (void *)((char *)m + f->quantifier_offset)};
}

static bool replaces(const Pb__CmdAnnotate *c, const Pb__VolumeLabel *old)
{
	for (size_t i = 0; i < c->n_set; i++)
		if (!strcmp(c->set[i]->key, old->key))
			return true;
	return false;
}

static struct ash_error annotate_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdAnnotate *c = body;
	struct ash_error err = mdm_labels_check(st, c->set, c->n_set);
	struct annotated a = find(st, c);
	size_t bytes = mdm_labels_bytes(c->set, c->n_set);

	if (ash_failed(&err))
		return err;
	if (!a.object)
		return ash_error_make(ASH_E_NOT_FOUND, "there is no such object to annotate");
	for (size_t i = 0; i < *a.count; i++)
		if (!replaces(c, (*a.list)[i]))
			bytes += mdm_labels_bytes(*a.list + i, 1);
	if (bytes > ANNOTATIONS_BYTES)
		return ash_error_make(ASH_E_INVALID, "an object may have %d bytes of annotations",
				      ANNOTATIONS_BYTES);
	return err;
}

static void annotate_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdAnnotate *c = body;
	struct annotated a = find(st, c);
	Pb__VolumeLabel **list;
	size_t count = 0;

	assert(a.object);
	list = ash_xrealloc(*a.list, (*a.count + c->n_set + 1) * sizeof(*list));
	for (size_t i = 0; i < *a.count; i++) {
		if (replaces(c, list[i]))
			ash_pb_free(list[i]);
		else
			list[count++] = list[i];
	}
	for (size_t i = 0; i < c->n_set; i++)
		if (*c->set[i]->value)
			list[count++] = ash_pb_clone(c->set[i]);
	*a.list = list;
	*a.count = count;
	res->id = c->id;
	if (c->kind != PB__KIND__KIND_NONE) {
		mdm_touch(st, (int)c->kind, a.object);
		return;
	}
	st->system->version = st->making;
	st->changed = true;
}

const struct mdm_verb mdm_verb_annotate = {annotate_check, annotate_apply};
