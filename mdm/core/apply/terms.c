// SPDX-License-Identifier: MIT
#include "mdm/core/apply/terms.h"

#include <assert.h>

#include "common/attr/tag.h"
#include "common/map/replication/verification.h"
#include "mdm/core/state/hooks.h"

#define FAMILY_MAX 3

/* ---------------------------------------------------------------- parts */

/* The commands of a family change different settings. None can void the check of another. */
static const Pb__Command__CCase families[][FAMILY_MAX] = {
	{PB__COMMAND__C_POOL_SET, PB__COMMAND__C_SCRUB, PB__COMMAND__C_THRESHOLDS},
	{PB__COMMAND__C_VOLUME_SET, PB__COMMAND__C_VOLUME_LABEL, PB__COMMAND__C_SNAPSHOT_SET},
	{PB__COMMAND__C_RENAME, PB__COMMAND__C_SDS_FAULT_SET, PB__COMMAND__C_CACHE_SET},
	{PB__COMMAND__C_RENAME, PB__COMMAND__C_DEVICE_MEDIA},
	{PB__COMMAND__C_RENAME, PB__COMMAND__C_THRESHOLDS, PB__COMMAND__C_MARKING},
	{PB__COMMAND__C_RENAME, PB__COMMAND__C_SITE, PB__COMMAND__C_SDC_COMMON},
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

/* A precondition on any other object would let a tenant test guesses about it. */
static bool may_test(const struct mdm_state *st, uint64_t tenant, const ProtobufCMessage *m)
{
	const ProtobufCMessageDescriptor *type = m->descriptor;

	if (!tenant)
		return true;
	if (type == &pb__publication__descriptor)
		return mdm_tenant_sees(st, tenant, PB__KIND__KIND_VOLUME,
				       mdm_volume(st, ((const Pb__Publication *)m)->volume));
	if (type == &pb__mapping__descriptor)
		return mdm_tenant_sees(st, tenant, PB__KIND__KIND_MAPPING, m);
	return ash_field_type(type, "tenant_id") &&
	       ash_field_number(ash_field_find(m, "tenant_id"), 0) == tenant;
}

static bool holds(const struct mdm_state *st, uint64_t tenant, const Pb__Precondition *p)
{
	const ProtobufCMessage *root = root_of(st, p);
	const ProtobufCFieldDescriptor *type;
	struct ash_field list;

	if (!root || !*p->list)
		return root && may_test(st, tenant, root) && matches(root, p);
	type = ash_field_type(root->descriptor, p->list);
	if (!type || type->type != PROTOBUF_C_TYPE_MESSAGE)
		return false;
	list = ash_field_find(root, p->list);
	for (size_t i = 0; i < ash_field_count(list); i++)
		if (may_test(st, tenant, *(void **)ash_field_at(list, i)) &&
		    matches(*(void **)ash_field_at(list, i), p))
			return true;
	return false;
}

struct ash_error mdm_check_preconditions(const struct mdm_state *st, uint64_t tenant,
					 Pb__Precondition *const *preconditions, size_t count)
{
	for (size_t i = 0; i < count; i++)
		if (!holds(st, tenant, preconditions[i]))
			return ash_error_make(ASH_E_CHANGED,
					      "the object was changed or deleted concurrently; "
					      "check its settings and retry");
	return ash_error_ok();
}
