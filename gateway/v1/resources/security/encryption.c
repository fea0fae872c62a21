// SPDX-License-Identifier: MIT
/* The policy for encryption in transit, its exceptions, and the senders that cannot follow it. */
#include "gateway/shared/join_token.h"
#include "gateway/v1/resources/security/access.h"

static bool load(struct v1_call *c, struct gw_table *table)
{
	static const Pb__EncryptionStatus before_upgrade = PB__ENCRYPTION_STATUS__INIT;
	Pb__Reply *reply = gw_security_status(c->r);

	if (!reply)
		return false;
	v1_insert(table, gw_view_system(c->r->view)->id,
		  reply->security->encryption ? reply->security->encryption : &before_upgrade);
	ash_pb_free(reply);
	return true;
}

/* ---------------------------------------------------------------- the operation */

/* NULL if it cannot be loaded. */
static const Pb__EncryptionStatus *status_of(struct v1_call *c)
{
	const struct gw_table *table = v1_objects(c, &v1_encryption);

	return table && table->count ? table->objects[0]->pb : NULL;
}

static bool poll_change(struct v1_call *c, uint64_t id, uint64_t goal, struct v1_progress *p)
{
	const Pb__EncryptionStatus *s = status_of(c);
	bool pending = s && s->n_pending;

	p->state = pending ? V1_RUNNING : V1_SUCCEEDED;
	snprintf(p->detail, sizeof(p->detail), "%s", pending ? s->pending[0] : "");
	return s;
}

static bool list_change(struct v1_call *c)
{
	const struct gw_object *system = gw_view_system(c->r->view);
	const Pb__EncryptionStatus *s;

	if (!((const Pb__System *)system->pb)->encryption_version)
		return true;
	s = status_of(c);
	return s && (!s->n_pending || v1_list_operation(c, &v1_encryption_change, system->id, 0));
}

const struct v1_operation v1_encryption_change = {"encryption", "encryption", poll_change,
						  list_change};

/* ---------------------------------------------------------------- changes */

static bool prepare_change(struct v1_call *c, Pb__Request *req)
{
	return v1_require_cluster_user(c, req) &&
	       v1_started(c, &v1_encryption_change, c->object->id, 0);
}

/* clang-format off */
#define SDCS(field) \
	{"sdc_ids", ASH_ATTR_ID, "The clients", .flags = ASH_ATTR_REQUIRED | ASH_ATTR_LIST, \
	 .refers = "sdc", .input = (field)}

static const struct v1_action actions[] = {
	{"add-exceptions", "Let clients use plaintext if they cannot encrypt",
	 ASH_ATTRS(SDCS("encryption.add_exceptions")), "encryption", ASH_GATE_ENCRYPTION,
	 .prepare = prepare_change, .id = "addEncryptionExceptions"},
	{"remove-exceptions", "End the exceptions of clients",
	 ASH_ATTRS(SDCS("encryption.remove_exceptions"),
		   {"force", ASH_ATTR_BOOL, "Even if that cuts them off", ASH_DEFAULT(false),
		    .input = "encryption.force"}),
	 "encryption", ASH_GATE_ENCRYPTION, .prepare = prepare_change,
	 .id = "removeEncryptionExceptions"},
	{0},
};

const struct v1_resource v1_encryption = {
	V1_VIEW(ash_encryption_view),
	.load = load,
	.singleton = true,
	.patch = V1_ACTION(.help = "Change the policy online. Any but off needs enforced security",
			   .request = "encryption", .prepare = prepare_change),
	.actions = actions,
};
/* clang-format on */
