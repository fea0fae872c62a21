// SPDX-License-Identifier: MIT
#include "mdm/core/request/svc_terms.h"

#include <string.h>

#include "common/attr/tag.h"
#include "mdm/core/apply/terms.h"
#include "mdm/core/request/admin.h"
#include "mdm/core/state/gate.h"

#define PRECONDITIONS_MAX 4
#define FIELDS_MAX 128
#define PATH_MAX_BYTES 100

/* The lists in pb.Secrets that a precondition may name, each only in a request that changes it. */
static const struct {
	const char *list;
	Pb__Request__RCase request;
} secret_lists[] = {
	{"targets.publications", PB__REQUEST__R_ADMIN},
	{"targets.nodes", PB__REQUEST__R_ADMIN},
	{"targets.groups", PB__REQUEST__R_ADMIN},
	{"targets.floating", PB__REQUEST__R_ADMIN},
	{"replication.peers", PB__REQUEST__R_ADMIN},
	{"replication.groups", PB__REQUEST__R_ADMIN},
	{"drills.drills", PB__REQUEST__R_ADMIN},
	{"drills.schedules", PB__REQUEST__R_ADMIN},
	{"backups.targets", PB__REQUEST__R_ADMIN},
	{"access.users", PB__REQUEST__R_ACCESS},
	{"access.api_keys", PB__REQUEST__R_ACCESS},
	{"access.directories", PB__REQUEST__R_ACCESS},
	{"access.directory_grants", PB__REQUEST__R_ACCESS},
	{"access.exceptions", PB__REQUEST__R_ACCESS},
	{"access.syslog", PB__REQUEST__R_ACCESS},
	{"security.credentials", PB__REQUEST__R_SECURITY},
	{"security.tokens", PB__REQUEST__R_SECURITY},
};

static bool may_name(const Pb__Request *req, const char *list)
{
	for (size_t i = 0; i < sizeof(secret_lists) / sizeof(secret_lists[0]); i++)
		if (!strcmp(list, secret_lists[i].list))
			return req->r_case == secret_lists[i].request;
	return false;
}

/* A precondition on a secret would let its sender test guesses. All secrets have the type bytes. */
static bool is_valid(const Pb__Request *req, const Pb__Precondition *p)
{
	const ProtobufCMessageDescriptor *secret = NULL;

	if (p->n_fields > FIELDS_MAX || strlen(p->list) > PATH_MAX_BYTES)
		return false;
	if (!p->kind && *p->list) {
		if (!may_name(req, p->list))
			return false;
		secret = ash_field_type(&pb__secrets__descriptor, p->list)->descriptor;
	}
	for (size_t i = 0; i < p->n_fields; i++) {
		const char *path = p->fields[i];
		size_t length = strlen(path);
		const ProtobufCFieldDescriptor *type;

		if (!length || length > PATH_MAX_BYTES || path[length - 1] == '.')
			return false;
		type = secret ? ash_field_type(secret, path) : NULL;
		if (type && type->type == PROTOBUF_C_TYPE_BYTES)
			return false;
	}
	return true;
}

static struct ash_error check_form(const Pb__Request *req)
{
	bool is_admin = req->r_case == PB__REQUEST__R_ADMIN;
	bool is_mdm_change = req->r_case == PB__REQUEST__R_MDM_CHANGE;

	if (!is_admin && !is_mdm_change && req->r_case != PB__REQUEST__R_ACCESS &&
	    req->r_case != PB__REQUEST__R_SECURITY)
		return ash_error_make(ASH_E_INVALID, "this request takes no precondition or part");
	if (req->parts && !is_admin && !(is_mdm_change && !strcmp(req->mdm_change->op, "rename")))
		return ash_error_make(ASH_E_INVALID, "this request takes no further part");
	for (size_t i = 0; i < req->n_preconditions; i++)
		if (i == PRECONDITIONS_MAX || !is_valid(req, req->preconditions[i]))
			return ash_error_make(ASH_E_INVALID, "malformed precondition");
	return ash_error_ok();
}

struct ash_error svc_terms_accept(struct mdm_session *s, const Pb__Request *req)
{
	Pb__Command terms = PB__COMMAND__INIT;
	Pb__Admin no_names = PB__ADMIN__INIT;
	const struct mdm_state *st = s->svc->st;
	struct mdm_parts parts;
	struct ash_error err;

	if (!req->n_preconditions && !req->parts)
		return ash_error_ok();
	err = mdm_gate_require(st, ASH_GATE_CONDITIONAL_CHANGES, "a conditional change");
	if (!ash_failed(&err))
		err = check_form(req);
	if (!ash_failed(&err))
		err = mdm_check_preconditions(st, s->principal.tenant, req->preconditions,
					      req->n_preconditions);
	if (ash_failed(&err))
		return err;
	terms.preconditions = req->preconditions;
	terms.n_preconditions = req->n_preconditions;
	terms.parts = req->parts;
	no_names.tenant_id = s->principal.tenant;
	s->terms = ash_pb_clone(&terms);
	parts = mdm_parts_of(s->terms->parts);
	MDM_EACH_PART(parts, part)
		if (!ash_failed(&err))
			err = svc_resolve(s->svc, &no_names, part);
	return err;
}

void svc_terms_move(struct svc_call *call)
{
	Pb__Command *terms = call->terms;

	if (!terms)
		return;
	call->cmd->preconditions = terms->preconditions;
	call->cmd->n_preconditions = terms->n_preconditions;
	call->cmd->parts = terms->parts;
	call->cmd->step = terms->step;
	pb__command__init(terms);
	ash_pb_free(terms);
	call->terms = NULL;
}

void svc_terms_pin_mdm_names(struct svc_call *call)
{
	if (!mdm_gate_enabled(call->svc->st, ASH_GATE_CONDITIONAL_CHANGES))
		return;
	if (!call->terms)
		call->terms = ash_message_new(&pb__command__descriptor);
	MDM_EACH(call->svc->st, PB__KIND__KIND_MDM, Pb__MdmMember, m) {
		Pb__Precondition *p =
			ash_field_add_message(ash_field_make(call->terms, "preconditions"));

		p->kind = PB__KIND__KIND_MDM;
		p->id = m->id;
		ash_field_add_text(ash_field_make(p, "fields"), "name");
		p->tag = ash_tag(m, p->fields, p->n_fields);
	}
}
