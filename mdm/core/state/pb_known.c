/* SPDX-License-Identifier: MIT */
/* What a message holds that was made by a newer version than this program. */
#include <stdlib.h>

#include "mdm/core/state/state.h"

typedef bool visit_fn(ProtobufCMessage *m);

/* How many messages field @f has there, and where their pointers begin. */
static size_t field_messages(ProtobufCMessage *m, const ProtobufCFieldDescriptor *f,
			     ProtobufCMessage ***ret_list)
{
	char *at = (char *)m;
	void *value = at + f->offset;

	if (f->type != PROTOBUF_C_TYPE_MESSAGE)
		return 0;
	if (f->label == PROTOBUF_C_LABEL_REPEATED) {
		*ret_list = *(ProtobufCMessage ***)value;
		return *(size_t *)(void *)(at + f->quantifier_offset);
	}
	/* Those of a oneof share their place. */
	if ((f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) &&
	    *(uint32_t *)(void *)(at + f->quantifier_offset) != f->id)
		return 0;
	*ret_list = value;
	return **ret_list != NULL;
}

/* The message and all in it; ends at the first for which @visit returns false. */
static bool visit_all(ProtobufCMessage *m, visit_fn *visit)
{
	ProtobufCMessage **list;

	if (!visit(m))
		return false;
	for (unsigned i = 0; i < m->descriptor->n_fields; i++) {
		size_t n = field_messages(m, &m->descriptor->fields[i], &list);

		for (size_t k = 0; k < n; k++)
			if (!visit_all(list[k], visit))
				return false;
	}
	return true;
}

/* A number that has no name here came from a newer version, too: it is kept as it is. */
static bool has_names(const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f)
{
	const char *at = (const char *)m;
	const int *value = (const void *)(at + f->offset);
	size_t n = 1;

	if (f->type != PROTOBUF_C_TYPE_ENUM)
		return true;
	if (f->label == PROTOBUF_C_LABEL_REPEATED) {
		value = *(const int *const *)(const void *)value;
		n = *(const size_t *)(const void *)(at + f->quantifier_offset);
	} else if ((f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) &&
		   *(const uint32_t *)(const void *)(at + f->quantifier_offset) != f->id) {
		return true;
	}
	for (size_t i = 0; i < n; i++)
		if (!protobuf_c_enum_descriptor_get_value(f->descriptor, value[i]))
			return false;
	return true;
}

static bool is_known(ProtobufCMessage *m)
{
	for (unsigned i = 0; i < m->descriptor->n_fields; i++)
		if (!has_names(m, &m->descriptor->fields[i]))
			return false;
	return m->n_unknown_fields == 0;
}

static bool forget(ProtobufCMessage *m)
{
	for (unsigned i = 0; i < m->n_unknown_fields; i++)
		free(m->unknown_fields[i].data);
	free(m->unknown_fields);
	m->unknown_fields = NULL;
	m->n_unknown_fields = 0;
	return true;
}

bool mdm_pb_is_known(const void *message)
{
	return visit_all((ProtobufCMessage *)message, is_known);
}

void mdm_pb_forget_unknown(void *message)
{
	visit_all(message, forget);
}
