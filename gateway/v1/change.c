// SPDX-License-Identifier: MIT
/* Turns checked input into MDM requests, and answers with the outcome. */
#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/size.h"
#include "gateway/v1/v1.h"

#define ATTEMPTS_MAX 100 /* each one that fails means that another change has succeeded */

/* ---------------------------------------------------------------- templates */

static bool constant_of(const ProtobufCFieldDescriptor *type, const char *text,
			uint64_t *ret_number)
{
	const ProtobufCEnumValue *value;

	if (type->type != PROTOBUF_C_TYPE_ENUM)
		return ash_field_is_number(type) && !ash_u64_parse(text, 0, UINT64_MAX, ret_number);
	value = protobuf_c_enum_descriptor_get_value_by_name(type->descriptor, text);
	*ret_number = value ? (uint64_t)value->value : 0;
	return value;
}

/* @entry is PATH or PATH=VALUE, and is cut at the equals sign. */
static bool assign(Pb__Request *req, char *entry, uint64_t id, const char *name)
{
	const char *path = strsep(&entry, "=");
	const ProtobufCFieldDescriptor *type = ash_field_type(&pb__request__descriptor, path);
	struct ash_field field;
	uint64_t number = id;

	if (!type || !entry != (type->type == PROTOBUF_C_TYPE_MESSAGE))
		return false;
	field = ash_field_make(req, path);
	if (!entry)
		return ash_field_add_message(field);
	if (type->type == PROTOBUF_C_TYPE_STRING) {
		ash_field_add_text(field, strcmp(entry, "$name") ? entry : name);
		return true;
	}
	if (strcmp(entry, "$id") ? !constant_of(type, entry, &number) : !ash_field_is_number(type))
		return false;
	return ash_field_add_number(field, number);
}

/* With a @command, only the entries that start there. */
static Pb__Request *build(const struct v1_call *c, const char *template, const char *command)
{
	Pb__Request *req = ash_message_new(&pb__request__descriptor);
	ash_auto_free char *copy = ash_xstrdup(template);
	const struct gw_object *o = c->object;
	char *rest = copy, *entry;

	while ((entry = strsep(&rest, " ")))
		if ((!command || ash_path_starts_at(entry, command)) &&
		    !assign(req, entry, o ? o->id : 0, o && o->name ? o->name : ""))
			abort();
	return req;
}

Pb__Request *v1_request(const struct v1_call *c, const char *template)
{
	return build(c, template, NULL);
}

struct ash_error v1_verify_template(const char *template)
{
	ash_auto_free char *copy = ash_xstrdup(template);
	char *rest = copy, *entry;

	while ((entry = strsep(&rest, " "))) {
		Pb__Request *req = ash_message_new(&pb__request__descriptor);
		bool ok = assign(req, entry, 1, "");

		ash_pb_free(req);
		if (!ok)
			return ash_error_make(ASH_E_INTERNAL, "cannot assign %s", entry);
	}
	return ash_error_ok();
}

/* ---------------------------------------------------------------- sending */

Pb__Reply *v1_query(struct v1_call *c, const char *template)
{
	struct ash_error err = ash_error_make(ASH_E_INTERNAL, "Incomplete reply from the MDM");
	Pb__Request *req = v1_request(c, template);
	Pb__Reply *reply = gw_call(c->r, req, &err);

	ash_pb_free(req);
	if (reply && reply->r_case == PB__REPLY__R_QUERY)
		return reply;
	ash_pb_free(reply);
	gw_fail_mdm(c->r, &err);
	return NULL;
}

/* The others, such as an acknowledgement, change no settings. */
static bool takes_preconditions(const Pb__Request *req)
{
	return req->r_case == PB__REQUEST__R_ADMIN || req->r_case == PB__REQUEST__R_ACCESS ||
	       req->r_case == PB__REQUEST__R_SECURITY || req->r_case == PB__REQUEST__R_MDM_CHANGE;
}

bool v1_send(struct v1_call *c, const Pb__Request *req)
{
	const char *operation = json_string_value(json_object_get(c->result, "operation_id"));
	struct ash_error err;
	Pb__Request conditional = *req;
	Pb__Reply *reply;

	if (c->terms && takes_preconditions(req)) {
		conditional.preconditions = c->terms->preconditions;
		conditional.n_preconditions = c->terms->n_preconditions;
	}
	/* A repeat cannot work the operation out once the subject is gone. */
	c->r->idempotency.pb.memo = (char *)operation;
	reply = gw_call(c->r, &conditional, &err);
	c->r->idempotency.pb.memo = NULL;
	if (c->action && !c->action->reads && !c->resource->keeps_sample)
		gw_cache_expire_sample(&c->r->gw->cache);
	if (!reply)
		return v1_fail_refused(c, &err);
	/* Further commands of the action follow from its own change. */
	ash_pb_free(c->terms);
	c->terms = NULL;
	v1_take_reply(c, reply);
	return true;
}

/* NULL if the input does not fit. */
static Pb__Request *build_input(struct v1_call *c, const struct ash_attr *attrs,
				enum ash_attr_use use, const json_t *values, const char *command)
{
	Pb__Request *req = build(c, c->action->request, command);
	struct ash_attr_refusal refusal;

	if (!ash_attrs_write(attrs, use, values, command, req, &refusal)) {
		ash_pb_free(req);
		v1_fail_input(c, &refusal);
		return NULL;
	}
	if (use != ASH_FOR_ACTION)
		ash_attrs_mark_defaults(attrs, use, values, v1_features(c), req);
	if (use == ASH_FOR_PATCH)
		ash_attrs_mark_copies(attrs, c->args, v1_features(c), req);
	return req;
}

static bool prepare(struct v1_call *c, Pb__Request *req)
{
	return !c->action->prepare || c->action->prepare(c, req);
}

static bool send_input(struct v1_call *c, const struct ash_attr *attrs, enum ash_attr_use use,
		       const json_t *values, const char *command)
{
	Pb__Request *req = build_input(c, attrs, use, values, command);
	bool ok = req && (prepare(c, req) ? v1_send(c, req) : v1_recall(c, req));

	ash_pb_free(req);
	return ok;
}

/* ---------------------------------------------------------------- patches */

static bool is_first_of_command(const struct v1_call *c, const struct ash_attr *attr)
{
	for (const struct ash_attr *a = c->resource->table->attrs; a != attr; a++)
		if (a->patch && v1_given(c, a->name) && ash_path_starts_at(a->patch, attr->patch))
			return false;
	return attr->patch && v1_given(c, attr->name);
}

static bool fail_partway(struct v1_call *c, const struct ash_attr *refused)
{
	const char *message = json_string_value(json_object_get(c->r->error, "message"));

	gw_set(c->r->error, "message",
	       json_sprintf("%s (%s was not changed, but other attributes were)", message,
			    refused->name));
	return false;
}

/* Before the feature conditional-changes: one command after another, in the order of the table. */
static bool send_in_steps(struct v1_call *c, const json_t *values)
{
	const struct ash_attr *attrs = c->resource->table->attrs;
	bool changed = false;

	for (const struct ash_attr *attr = attrs; attr->name; attr++) {
		if (!attr->patch || !is_first_of_command(c, attr))
			continue;
		if (!send_input(c, attrs, ASH_FOR_PATCH, values, attr->patch))
			return changed && fail_partway(c, attr);
		changed = true;
	}
	return true;
}

/* The field of pb.CommandParts for the command of @req, or NULL. */
static const ProtobufCFieldDescriptor *part_field(const Pb__Request *req)
{
	if (req->r_case != PB__REQUEST__R_ADMIN)
		return NULL;
	return protobuf_c_message_descriptor_get_field(&pb__command_parts__descriptor,
						       req->admin->command->c_case);
}

/* Returns one of the requests, with the other as a part, and frees that. @whole may be NULL. */
static Pb__Request *combine(Pb__Request *whole, Pb__Request *next)
{
	Pb__Request *head = whole && part_field(next) ? whole : next;
	Pb__Request *part = head == next ? whole : next;

	if (!part)
		return head;
	assert(part_field(part));
	if (!head->parts)
		head->parts = part->parts ?: ash_message_new(&pb__command_parts__descriptor);
	part->parts = NULL;
	/* All members of the oneof are pointers at the same offset. */
	*(void **)ash_field_add((struct ash_field){head->parts, part_field(part)}) =
		ash_pb_clone(part->admin->command->domain_add);
	ash_pb_free(part);
	return head;
}

/* One log entry, so that the patch applies as a whole or not at all. */
static bool send_whole(struct v1_call *c, const json_t *values)
{
	const struct ash_attr *attrs = c->resource->table->attrs;
	Pb__Request *whole = NULL;
	bool prepared = true, ok;

	for (const struct ash_attr *attr = attrs; attr->name; attr++) {
		Pb__Request *next;

		if (!attr->patch || !is_first_of_command(c, attr))
			continue;
		next = build_input(c, attrs, ASH_FOR_PATCH, values, attr->patch);
		if (!next) {
			ash_pb_free(whole);
			return false;
		}
		prepared = prepared && prepare(c, next);
		whole = combine(whole, next);
	}
	ok = !whole || (prepared ? v1_send(c, whole) : v1_recall(c, whole));
	ash_pb_free(whole);
	return ok;
}

static bool send_patch(struct v1_call *c)
{
	json_auto_t *values = ash_attrs_complete(c->resource->table->attrs, c->args,
						 c->object ? c->object->pb : NULL);

	return v1_features(c) & ASH_GATE_CONDITIONAL_CHANGES ? send_whole(c, values)
							     : send_in_steps(c, values);
}

/* ---------------------------------------------------------------- the outcome */

static bool send_action(struct v1_call *c)
{
	enum ash_attr_use use;
	const struct ash_attr *attrs = v1_input_of(c->resource, c->action, &use);

	if (c->action->run)
		return c->action->run(c) || (!c->r->idempotency.sent && v1_recall(c, NULL));
	return use == ASH_FOR_PATCH ? send_patch(c) : send_input(c, attrs, use, c->args, NULL);
}

static bool answer_with(struct v1_call *c, const struct v1_resource *resource, uint64_t id)
{
	const struct gw_table *table = v1_objects(c, resource);
	const struct gw_object *o = table ? gw_table_find(table, id) : NULL;

	if (!table)
		return false;
	if (!o) {
		v1_fail(c, V1_GONE, NULL,
			"The change succeeded, but %s %" PRIu64 " no longer exists",
			resource->table->name, id);
		if (id)
			gw_set(c->r->error, "id", ash_json_id(id));
		return false;
	}
	if (c->r->status == 201)
		snprintf(c->r->location, sizeof(c->r->location), V1_PREFIX "%s/%" PRIu64,
			 resource->table->plural, id);
	return v1_send_object(c, resource, o);
}

bool v1_answer(struct v1_call *c, uint64_t subject)
{
	const struct v1_action *action = c->action;
	const struct v1_resource *made =
		action == c->resource->create ? c->resource : action->returns;
	bool patch = action == c->resource->patch;

	if (!action->reads && (made || patch || action->finish) && !v1_reload(c))
		return false;
	if (action->finish && !action->finish(c))
		return false;
	if (patch)
		return answer_with(c, c->resource, subject);
	if (!made)
		return c->sent || gw_send(c->r, json_incref(c->result));
	c->r->status = 201;
	return answer_with(c, made, c->created);
}

/* After the MDM has found a precondition false. Without If-Match, the caller need not know. */
static bool read_again(struct v1_call *c, uint64_t subject)
{
	gw_clear_error(c->r);
	c->r->refusal = ASH_OK;
	if (!v1_reload(c))
		return false;
	if (subject && !c->object)
		return v1_fail(c, V1_NOT_FOUND, NULL, "The %s was deleted concurrently",
			       c->resource->table->name);
	return v1_check_match(c);
}

bool v1_perform(struct v1_call *c)
{
	uint64_t subject = c->object ? c->object->id : 0;

	for (unsigned attempt = 1;; attempt++) {
		v1_pin_subject(c);
		if (send_action(c))
			return v1_answer(c, subject);
		if (c->r->refusal != ASH_E_CHANGED || attempt == ATTEMPTS_MAX ||
		    !read_again(c, subject))
			return false;
	}
}
