// SPDX-License-Identifier: MIT
/* The security mode, CA rotation, enrolled credentials and join tokens. */
#include <endian.h>
#include <string.h>

#include "gateway/shared/join_token.h"
#include "gateway/v1/resources/security/access.h"

#define TOKEN_ID_BYTES 4
#define TOKEN_ID_BASE (1ull << 32) /* so that no id is 0 */

/* ---------------------------------------------------------------- the status */

static bool load_status(struct v1_call *c, struct gw_table *table)
{
	Pb__Reply *reply = gw_security_status(c->r);

	if (!reply)
		return false;
	v1_insert(table, gw_view_system(c->r->view)->id, reply->security);
	ash_pb_free(reply);
	return true;
}

/* NULL if it cannot be loaded. */
static const Pb__SecurityStatus *status_of(struct v1_call *c)
{
	const struct gw_table *table = v1_objects(c, &v1_security);

	return table && table->count ? table->objects[0]->pb : NULL;
}

static void describe_status(struct v1_call *c, const struct gw_object *o, json_t *json)
{
	const ProtobufCBinaryData *ca = &((Pb__SecurityStatus *)o->pb)->ca_certificate;
	char text[ASH_FINGERPRINT_TEXT];

	gw_set(json, "ca_fingerprint",
	       ca->len ? json_string(ash_cert_fingerprint(ca->data, ca->len, text)) : json_null());
}

/* The first thing that revocations, or else a rotation, wait for; NULL if there is none. */
static const char *first_pending(const Pb__SecurityStatus *s, bool revocation)
{
	for (size_t i = 0; i < s->n_pending; i++)
		if (revocation == (gw_after(s->pending[i], "revocation") != NULL))
			return s->pending[i];
	return NULL;
}

static bool poll_pending(struct v1_call *c, bool revocation, struct v1_progress *p)
{
	const Pb__SecurityStatus *s = status_of(c);
	const char *pending = s ? first_pending(s, revocation) : NULL;

	p->state = pending ? V1_RUNNING : V1_SUCCEEDED;
	snprintf(p->detail, sizeof(p->detail), "%s", pending ? pending : "");
	return s;
}

static bool list_pending(struct v1_call *c, const struct v1_operation *kind)
{
	const Pb__System *system = gw_view_system(c->r->view)->pb;
	const Pb__SecurityStatus *s;

	if (system->security_mode == PB__SECURITY_MODE__SECURITY_OPEN)
		return true;
	s = status_of(c);
	return s && (!first_pending(s, kind == &v1_revocation) ||
		     v1_list_operation(c, kind, gw_view_system(c->r->view)->id, 0));
}

static bool poll_rotation(struct v1_call *c, uint64_t id, uint64_t goal, struct v1_progress *p)
{
	return poll_pending(c, false, p);
}

static bool poll_revocation(struct v1_call *c, uint64_t id, uint64_t goal, struct v1_progress *p)
{
	return poll_pending(c, true, p);
}

static bool list_rotation(struct v1_call *c)
{
	return list_pending(c, &v1_rotation);
}

static bool list_revocation(struct v1_call *c)
{
	return list_pending(c, &v1_revocation);
}

const struct v1_operation v1_rotation = {"rotation", "security", poll_rotation, list_rotation};
const struct v1_operation v1_revocation = {"revocation", "security", poll_revocation,
					   list_revocation};

static bool prepare_rotation(struct v1_call *c, Pb__Request *req)
{
	return v1_require_cluster_user(c, req) && v1_started(c, &v1_rotation, c->object->id, 0);
}

/* clang-format off */
#define LINES(name, help) \
	{name, ASH_ATTR_TEXT, help, .flags = ASH_ATTR_LIST, .max_items = 65536, .stored = (name)}
#define FORCE(help) {"force", ASH_ATTR_BOOL, help, ASH_DEFAULT(false), .input = "/security.force"}
#define SET_MODE "/security.op=SECURITY_SET_MODE /security.mode=SECURITY_"

static const struct ash_attr status_attrs[] = {
	{"mode", ASH_ATTR_CHOICE, "Only `ashlar security enable` on an MDM host leaves the open mode",
	 .choices = "open|permissive|enforced", .stored = "mode"},
	{"ca_fingerprint", ASH_ATTR_TEXT, "SHA-256 of the cluster CA's certificate",
	 .flags = ASH_ATTR_NULLABLE},
	LINES("pending", "What enabling, a rotation or a revocation waits for"),
	LINES("blockers", "What prevents enforcement"),
	{0},
};

static const struct v1_action status_actions[] = {
	{"enforce", "Refuse everybody without credentials",
	 ASH_ATTRS(FORCE("Even if that locks out nodes or callers")), SET_MODE "ENFORCED",
	 .prepare = v1_require_cluster_user},
	{"relax", "Return from enforced to permissive mode", NULL, SET_MODE "PERMISSIVE",
	 .prepare = v1_require_cluster_user},
	{"rotate", "Replace the CA and the data-path secrets. Unused join tokens become invalid",
	 ASH_ATTRS(FORCE("Do not wait for absent holders, who must then enrol again")),
	 "/security.op=SECURITY_ROTATE", .prepare = prepare_rotation, .id = "rotateCa"},
	{0},
};

static const struct ash_attr_table status_table = {
	"security", "security", "The security mode and the cluster CA",
	&pb__security_status__descriptor, NULL, status_attrs};

const struct v1_resource v1_security = {
	.table = &status_table,
	.load = load_status,
	.singleton = true,
	.describe = describe_status,
	.actions = status_actions,
};
/* clang-format on */

/* ---------------------------------------------------------------- credentials */

static bool load_credentials(struct v1_call *c, struct gw_table *table)
{
	const Pb__SecurityStatus *s = status_of(c);

	c->security = s;
	for (size_t i = 0; s && i < s->n_credentials; i++) {
		const ProtobufCBinaryData *key = &s->credentials[i]->key;

		v1_insert(table, v1_id_of(key->data, key->len), s->credentials[i]);
	}
	return s;
}

static bool prepare_revocation(struct v1_call *c, Pb__Request *req)
{
	const Pb__Credential *credential = c->object->pb;

	req->security->credential->kind = credential->kind;
	v1_set_bytes(&req->security->credential->key, credential->key.data, credential->key.len);
	return v1_require_cluster_user(c, req) &&
	       v1_started(c, &v1_revocation, gw_view_system(c->r->view)->id, 0);
}

/* clang-format off */
static const struct v1_action credential_actions[] = {
	{"revoke", "End the holder's access. To return, it needs a join token that names it", NULL,
	 "/security.op=SECURITY_REVOKE /security.credential.name=$name", .prepare = prepare_revocation},
	{0},
};

const struct v1_resource v1_credential = {
	V1_VIEW(ash_credential_view),
	.load = load_credentials,
	.actions = credential_actions,
};
/* clang-format on */

/* ---------------------------------------------------------------- join tokens */

/* The MDM reports the same bytes as the id of a token that it has created. */
static uint64_t token_id(const uint8_t *hash)
{
	uint32_t start;

	memcpy(&start, hash, sizeof(start));
	return TOKEN_ID_BASE + be32toh(start);
}

static bool load_tokens(struct v1_call *c, struct gw_table *table)
{
	const Pb__SecurityStatus *s = status_of(c);

	for (size_t i = 0; s && i < s->n_tokens; i++)
		if (s->tokens[i]->hash.len == TOKEN_ID_BYTES)
			v1_insert(table, token_id(s->tokens[i]->hash.data), s->tokens[i]);
	return s;
}

static bool check_terms(struct v1_call *c, const Pb__JoinToken *t)
{
	if ((t->kind == ASH_ID_SCRIPT) != (t->role != 0))
		return v1_fail(c, V1_INVALID, "role",
			       "role is needed for a script, and for no other kind");
	if (!*t->name && t->kind != ASH_ID_SDS && t->kind != ASH_ID_SDC &&
	    t->kind != ASH_ID_SERVER && t->kind != ASH_ID_CLIENT)
		return v1_fail(c, V1_INVALID, "name", "name is needed for this kind");
	return !*t->name || (!t->adopt && t->uses_left == 1) ||
	       v1_fail(c, V1_INVALID, "name",
		       "name enrols one holder, so it excludes adopt and several uses");
}

static bool mint(struct v1_call *c, Pb__Request *req)
{
	uint64_t lifetime_s = v1_number(c, "lifetime_seconds");
	Pb__JoinToken *terms = req->security->token;
	struct gw_join_token token;

	if (!check_terms(c, terms) || !v1_require_cluster_user(c, req) ||
	    !gw_join_token_generate(c->r, terms->kind, &token))
		return false;
	if (!lifetime_s)
		lifetime_s = ash_setting_default(c->resource->table, "lifetime_seconds");
	req->security->ttl_ms = 1000 * lifetime_s;
	v1_set_bytes(&terms->hash, token.hash, sizeof(token.hash));
	gw_set_text(c->result, "token", token.text);
	if (token.rotating)
		gw_set_text(c->result, "note",
			    "a CA rotation is in progress; this token is valid only until it ends");
	c->created = token_id(token.hash);
	return true;
}

/* Only the reply to a repeat has an id. */
static bool show_token_once(struct v1_call *c)
{
	if (c->reply->r_case == PB__REPLY__R_ADMIN)
		c->created = TOKEN_ID_BASE + c->reply->admin->id;
	return v1_withhold_secret(c, "token");
}

static bool prepare_deletion(struct v1_call *c, Pb__Request *req)
{
	v1_set_bytes(&req->security->token->hash, ((Pb__JoinToken *)c->object->pb)->hash.data,
		     TOKEN_ID_BYTES);
	return v1_require_cluster_user(c, req);
}

/* clang-format off */
const struct v1_resource v1_join_token = {
	V1_VIEW(ash_join_token_view),
	.load = load_tokens,
	.keeps_sample = true,
	.create = V1_ACTION(.help = "Create a join token, for `ashlar token install` on the node",
			    .request = "/security.op=SECURITY_TOKEN_CREATE", .prepare = mint,
			    .finish = show_token_once,
			    .result = ASH_ATTRS({"token", ASH_ATTR_TEXT,
						 "The secret; null in a repeat with the same idempotency key",
						 .flags = ASH_ATTR_NULLABLE})),
	.remove = V1_ACTION(.help = "Invalidate it. Nodes that enrolled with it keep their credentials",
			    .request = "/security.op=SECURITY_TOKEN_DELETE /security.token",
			    .prepare = prepare_deletion),
};
/* clang-format on */
