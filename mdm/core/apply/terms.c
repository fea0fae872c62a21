// SPDX-License-Identifier: MIT
#include "mdm/core/apply/terms.h"

#include <assert.h>

#include "common/attr/tag.h"
#include "common/map/verification.h"

#define FAMILY_MAX 3

/* ---------------------------------------------------------------- parts */

/* The commands of a family change different settings. None can void the check of another. */
static const Pb__Command__CCase families[][FAMILY_MAX] = {
	{PB__COMMAND__C_POOL_SET, PB__COMMAND__C_SCRUB, PB__COMMAND__C_THRESHOLDS},
	{PB__COMMAND__C_VOLUME_SET, PB__COMMAND__C_VOLUME_LABEL, PB__COMMAND__C_SNAPSHOT_SET},
	{PB__COMMAND__C_RENAME, PB__COMMAND__C_SDS_FAULT_SET, PB__COMMAND__C_CACHE_SET},
	{PB__COMMAND__C_RENAME, PB__COMMAND__C_DEVICE_MEDIA},
	{PB__COMMAND__C_RENAME, PB__COMMAND__C_THRESHOLDS},
	{PB__COMMAND__C_RENAME, PB__COMMAND__C_SITE},
	{PB__COMMAND__C_MDM_SET, PB__COMMAND__C_SITE},
};

struct mdm_parts mdm_parts_of(const Pb__CommandParts *parts)
{
	const ProtobufCMessageDescriptor *type = &pb__command_parts__descriptor;
	struct mdm_parts ret = {0};

	assert(type->n_fields <= MDM_PARTS_MAX);
	for (unsigned i = 0; parts && i < type->n_fields; i++) {
		struct ash_field field = {(void *)parts, &type->fields[i]};
		Pb__Command *cmd = &ret.command[ret.count];

		if (!ash_field_count(field))
			continue;
		pb__command__init(cmd);
		cmd->c_case = (Pb__Command__CCase)field.type->id;
		/* All members of the oneof are pointers at the same offset. */
		cmd->domain_add = *(void **)ash_field_at(field, 0);
		ret.count++;
	}
	return ret;
}

static bool is_in(const Pb__Command__CCase *family, const Pb__Command *cmd)
{
	for (size_t i = 0; i < FAMILY_MAX; i++)
		if (family[i] == cmd->c_case)
			return true;
	return false;
}

struct ash_error mdm_check_combination(const Pb__Command *cmd)
{
	struct mdm_parts parts = mdm_parts_of(cmd->parts);

	for (size_t i = 0; i < sizeof(families) / sizeof(families[0]); i++) {
		bool fits = is_in(families[i], cmd);

		MDM_EACH_PART(parts, part)
			fits &= part->c_case != cmd->c_case && is_in(families[i], part);
		if (fits)
			return ash_error_ok();
	}
	return ash_error_make(ASH_E_INVALID, "these commands cannot be combined in one change");
}

/* ---------------------------------------------------------------- preconditions */

static bool matches(const ProtobufCMessage *object, const Pb__Precondition *p)
{
	Pb__ReplicationGroup group;

	/* Clients see only the interval that is in effect. */
	if (object->descriptor == &pb__replication_group__descriptor) {
		group = *(const Pb__ReplicationGroup *)object;
		group.verify_interval_s = ash_verify_interval_s(&group);
		object = &group.base;
	}
	return ash_tag(object, p->fields, p->n_fields) == p->tag;
}

static const ProtobufCMessage *root_of(const struct mdm_state *st, const Pb__Precondition *p)
{
	if (p->kind)
		return mdm_kind_info((int)p->kind) ? mdm_find(st, (int)p->kind, p->id) : NULL;
	return *p->list ? (void *)st->secrets : (void *)st->system;
}

static bool holds(const struct mdm_state *st, const Pb__Precondition *p)
{
	const ProtobufCMessage *root = root_of(st, p);
	const ProtobufCFieldDescriptor *type;
	struct ash_field list;

	if (!root || !*p->list)
		return root && matches(root, p);
	type = ash_field_type(root->descriptor, p->list);
	if (!type || type->type != PROTOBUF_C_TYPE_MESSAGE)
		return false;
	list = ash_field_find(root, p->list);
	for (size_t i = 0; i < ash_field_count(list); i++)
		if (matches(*(void **)ash_field_at(list, i), p))
			return true;
	return false;
}

struct ash_error mdm_check_preconditions(const struct mdm_state *st,
					 Pb__Precondition *const *preconditions, size_t count)
{
	for (size_t i = 0; i < count; i++)
		if (!holds(st, preconditions[i]))
			return ash_error_make(ASH_E_CHANGED,
					      "the object was changed or deleted concurrently; "
					      "check its settings and retry");
	return ash_error_ok();
}
