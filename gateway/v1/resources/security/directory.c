// SPDX-License-Identifier: MIT
/* LDAP directories and their grants. */
#include <string.h>

#include "gateway/v1/resources/security/access.h"

static bool load(struct v1_call *c, struct gw_table *table, const struct ash_view *view)
{
	Pb__Reply *reply;

	if (!ash_gate_has(v1_gate(c), ASH_GATE_DIRECTORIES)) /* an older MDM lacks the list */
		return true;
	reply = v1_access_list(c, PB__ACCESS_LIST__LIST_DIRECTORIES);
	if (!reply)
		return false;
	v1_insert_all(table, view, &(struct ash_facts){.access = reply->access});
	ash_pb_free(reply);
	return true;
}

static bool load_directories(struct v1_call *c, struct gw_table *table)
{
	return load(c, table, &ash_directory_view);
}

static bool load_grants(struct v1_call *c, struct gw_table *table)
{
	return load(c, table, &ash_directory_grant_view);
}

static bool add_password(struct v1_call *c, Pb__Request *req)
{
	const char *password = v1_text(c, "password");

	/* The MDM would read an empty list as unchanged. */
	if (v1_given(c, "urls") && !req->access->directory->n_urls)
		return v1_fail(c, V1_INVALID, "urls", "urls must not be empty");
	v1_set_bytes(&req->access->directory->password, password, strlen(password));
	return v1_require_cluster_user(c, req);
}

/* The generic patch would send nothing for a password alone. */
static bool patch(struct v1_call *c)
{
	Pb__Request *req = v1_request(c, c->action->request);
	struct ash_attr_refusal refusal;
	bool ok;

	if (ash_attrs_write(ash_directory_table.attrs, ASH_FOR_PATCH, c->args, NULL, req, &refusal))
		ok = add_password(c, req) && v1_send(c, req);
	else
		ok = v1_fail_input(c, &refusal);
	ash_pb_free(req);
	return ok;
}

static bool show_steps(struct v1_call *c)
{
	const Pb__DirectoryResult *result = c->reply->directory_test;
	json_t *steps;
	bool ok = true;

	if (c->reply->r_case != PB__REPLY__R_DIRECTORY_TEST)
		return v1_fail(c, V1_INTERNAL, NULL, "Incomplete reply from the MDM");
	steps = json_array();
	for (size_t i = 0; i < result->n_steps; i++) {
		json_array_append_new(steps, v1_show(ash_directory_step_fields, result->steps[i]));
		ok = ok && result->steps[i]->ok;
	}
	gw_set_bool(c->result, "ok", ok);
	gw_set(c->result, "steps", steps);
	return true;
}

/* clang-format off */
#define SUBJECT " /access.directory.id=$id /access.directory.name=$name"

static const struct v1_action actions[] = {
	{"test", "Try each step of a login except the user's password, from the MDM leader on every server",
	 ASH_ATTRS({"user", ASH_ATTR_NAME, "A user to look up", .flags = ASH_ATTR_USER_NAME,
		    .input = "/directory_test.user"}),
	 "/directory_test.directory=$name", .reads = true, .finish = show_steps, .id = "testDirectory",
	 .result = ASH_ATTRS({"ok", ASH_ATTR_BOOL, "Every step succeeded"},
			     {"steps", ASH_ATTR_OBJECT, "By server, in order", .flags = ASH_ATTR_LIST,
			      .members = ash_directory_step_fields})},
	{0},
};

const struct v1_resource v1_directory = {
	V1_VIEW(ash_directory_view),
	.load = load_directories,
	.create = V1_ACTION(.help = "Add a directory", .request = "/access.op=ACCESS_DIRECTORY_ADD",
			    .feature = ASH_GATE_DIRECTORIES, .prepare = add_password),
	.patch = V1_ACTION(.help = "Change a directory's settings",
			   .request = "/access.op=ACCESS_DIRECTORY_SET" SUBJECT, .run = patch),
	.remove = V1_ACTION(.help = "Remove a directory with its grants, and end its users' sessions",
			    .request = "/access.op=ACCESS_DIRECTORY_REMOVE" SUBJECT,
			    .prepare = v1_require_cluster_user),
	.actions = actions,
};

const struct v1_resource v1_directory_grant = {
	V1_VIEW(ash_directory_grant_view),
	.load = load_grants,
	.create = V1_ACTION(.help = "Give the members of a group a role",
			    .request = "/access.op=ACCESS_DIRECTORY_GRANT",
			    .feature = ASH_GATE_DIRECTORIES, .prepare = v1_require_cluster_user),
	.remove = V1_ACTION(.help = "Revoke a grant, and end the sessions that depend on it",
			    .request = "/access.op=ACCESS_DIRECTORY_REVOKE /access.directory_grant.id=$id",
			    .prepare = v1_require_cluster_user),
};
/* clang-format on */
