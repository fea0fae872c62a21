// SPDX-License-Identifier: MIT
/* Errors as RFC 9457 problem details. */
#include "gateway/v1/v1.h"

static const struct {
	const char *code;
	unsigned status;
	const char *title;
} problems[V1_PROBLEMS] = {
	[V1_INVALID] = {"invalid", 400, "The request is invalid"},
	[V1_UNAUTHENTICATED] = {"unauthenticated", 401, "The credentials are missing or invalid"},
	[V1_FORBIDDEN] = {"forbidden", 403, "The role does not allow this"},
	[V1_PASSWORD_CHANGE_REQUIRED] = {"password_change_required", 403,
					 "The temporary password must be changed first"},
	[V1_NOT_FOUND] = {"not_found", 404, "There is no such object"},
	[V1_METHOD_NOT_ALLOWED] = {"method_not_allowed", 405, "The path does not take this method"},
	[V1_ALREADY_EXISTS] = {"already_exists", 409, "The name or identity is taken"},
	[V1_IN_USE] = {"in_use", 409, "The object is in use"},
	[V1_INSUFFICIENT_CAPACITY] = {"insufficient_capacity", 409,
				      "There is too little space, or too few fault units"},
	[V1_QUOTA_EXCEEDED] = {"quota_exceeded", 409, "The tenant has reached one of its limits"},
	[V1_WRONG_STATE] = {"wrong_state", 409, "This is not possible in the current state"},
	[V1_UNSUPPORTED] = {"unsupported", 409, "The cluster lacks a feature that this needs"},
	[V1_GONE] = {"gone", 410, "The change succeeded, but its object has since been deleted"},
	[V1_PRECONDITION_FAILED] = {"precondition_failed", 412,
				    "The object does not have the ETag of If-Match"},
	[V1_TOO_LARGE] = {"too_large", 413, "The request is too large"},
	[V1_IDEMPOTENCY_KEY_REUSED] = {"idempotency_key_reused", 422,
				       "The idempotency key was used for a different request"},
	[V1_TOO_MANY_REQUESTS] = {"too_many_requests", 429, "There are too many requests"},
	[V1_INTERNAL] = {"internal", 500, "An internal error occurred"},
	[V1_UNAVAILABLE] = {"unavailable", 503,
			    "The cluster did not answer; a change may still take effect"},
};

static enum v1_problem of_refusal(int code)
{
	switch (code) {
	case ASH_E_INVALID:
	case ASH_E_USAGE:
		return V1_INVALID;
	case ASH_E_NOT_FOUND:
		return V1_NOT_FOUND;
	case ASH_E_EXISTS:
		return V1_ALREADY_EXISTS;
	case ASH_E_IN_USE:
		return V1_IN_USE;
	case ASH_E_CAPACITY:
		return V1_INSUFFICIENT_CAPACITY;
	case ASH_E_QUOTA:
		return V1_QUOTA_EXCEEDED;
	case ASH_E_STATE:
	case ASH_E_STALE:
	case ASH_E_CHANGED:
		return V1_WRONG_STATE;
	case ASH_E_NOT_LEADER:
	case ASH_E_UNREACHABLE:
		return V1_UNAVAILABLE;
	case ASH_E_DENIED:
		return V1_FORBIDDEN;
	case ASH_E_KEY_REUSED:
		return V1_IDEMPOTENCY_KEY_REUSED;
	case ASH_E_UNSUPPORTED:
		return V1_UNSUPPORTED;
	default:
		return V1_INTERNAL;
	}
}

/* For errors of the code that all routes share. */
static enum v1_problem of_status(unsigned status, json_int_t code)
{
	if (code == GW_E_PASSWORD_CHANGE)
		return V1_PASSWORD_CHANGE_REQUIRED;
	if (code == GW_E_UNSUPPORTED)
		return V1_UNSUPPORTED;
	for (enum v1_problem problem = V1_INVALID; problem < V1_PROBLEMS; problem++)
		if (problems[problem].status == status)
			return problem;
	return status < 500 ? V1_TOO_LARGE : V1_INTERNAL;
}

bool v1_fail(struct v1_call *c, enum v1_problem problem, const char *field, const char *fmt, ...)
{
	char detail[ASH_ERROR_TEXT];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(detail, sizeof(detail), fmt, ap);
	va_end(ap);
	gw_fail(c->r, problems[problem].status, GW_E_SYNTAX, "%s", detail);
	gw_set_number(c->r->error, "problem", problem);
	if (field)
		gw_set_text(c->r->error, "field", field);
	return false;
}

bool v1_fail_input(struct v1_call *c, const struct ash_attr_refusal *refusal)
{
	return v1_fail(c, of_refusal(refusal->error.code), refusal->field, "%s %s", refusal->field,
		       refusal->error.message);
}

static enum v1_problem problem_of(const struct gw_request *r)
{
	enum v1_problem problem = json_integer_value(json_object_get(r->error, "problem"));
	json_int_t code = json_integer_value(json_object_get(r->error, "errorCode"));

	if (problem)
		return problem;
	/* Denied to every role, such as the deletion of a secure snapshot. */
	if (r->refusal == ASH_E_DENIED && code != GW_E_DENIED)
		return V1_WRONG_STATE;
	if (r->refusal)
		return of_refusal(r->refusal);
	return of_status(r->status, code);
}

unsigned v1_problem_status(const struct gw_request *r)
{
	return problems[problem_of(r)].status;
}

void v1_make_problem(struct gw_request *r)
{
	enum v1_problem problem = problem_of(r);
	json_auto_t *error = r->error;

	r->status = problems[problem].status;
	r->content_type = "application/problem+json";
	r->error = json_pack(
		"{s:s+, s:s, s:i, s:O, s:s, s:O*, s:O*}", "type", V1_PREFIX "reference#",
		problems[problem].code, "title", problems[problem].title, "status", r->status,
		"detail", json_object_get(error, "message"), "code", problems[problem].code,
		"field", json_object_get(error, "field"), "id", json_object_get(error, "id"));
}

json_t *v1_problem_schema(void)
{
	const struct ash_attr *attrs =
		ASH_ATTRS({"type", ASH_ATTR_TEXT, "Where the reference describes the code"},
			  {"title", ASH_ATTR_TEXT, "A summary of the code"},
			  {"status", ASH_ATTR_NUMBER, "The HTTP status"},
			  {"detail", ASH_ATTR_TEXT, "What went wrong, for people"},
			  {"code", ASH_ATTR_TEXT, "What went wrong, for programs; stable"});
	const struct ash_attr field = {"field", ASH_ATTR_TEXT, "The input that was refused"};
	const struct ash_attr id = {"id", ASH_ATTR_ID, "With the code gone: the deleted object"};
	json_t *schema = v1_object_schema(attrs, V1_OUTPUT, ASH_FOR_ACTION), *codes = json_object();

	gw_set(json_object_get(schema, "properties"), field.name,
	       v1_attr_schema(&field, V1_OUTPUT, ASH_FOR_ACTION));
	gw_set(json_object_get(schema, "properties"), id.name,
	       v1_attr_schema(&id, V1_OUTPUT, ASH_FOR_ACTION));
	for (enum v1_problem problem = V1_INVALID; problem < V1_PROBLEMS; problem++)
		gw_set(codes, problems[problem].code,
		       json_pack("{s:i, s:s}", "status", problems[problem].status, "title",
				 problems[problem].title));
	gw_set_text(schema, "description", "RFC 9457 problem details");
	gw_set(schema, "x-codes", codes);
	return schema;
}
