// SPDX-License-Identifier: MIT
#include "gateway/v1/resources/import.h"

#include <sodium.h>
#include <string.h>

#include "common/base/clean.h"
#include "gateway/shared/imports.h"

#define PART_BYTES (168u << 10) /* in Base64, it fits into a request's body */
#define IMAGE_MAX_BYTES (1ull << 50)

/* clang-format off */
const struct ash_attr v1_import_params[] = {
	{"name", ASH_ATTR_NAME, "Of the new volume", .flags = ASH_ATTR_REQUIRED},
	{"pool_id", ASH_ATTR_ID, "The pool that holds it", .flags = ASH_ATTR_REQUIRED, .refers = "pool"},
	{"size_bytes", ASH_ATTR_NUMBER, "The image's exact length; the volume is rounded up to whole MiB",
	 ASH_UNIT_BYTES, ASH_ATTR_REQUIRED, .min = 1, .max = IMAGE_MAX_BYTES},
	{"file_name", ASH_ATTR_TEXT, "The image's name. If it ends in .incomplete, the volume is flagged",
	 .max = 255},
	{"verbatim", ASH_ATTR_BOOL, "Accept an image that begins like another format, such as qcow2",
	 ASH_DEFAULT(false)},
	{"password", ASH_ATTR_TEXT, "On a secure cluster: the caller's own, to get access to the data path",
	 .flags = ASH_ATTR_WRITE_ONLY, .min = 1, .max = ASH_PASSWORD_MAX_BYTES},
	{0},
};

const struct ash_attr v1_upload_params[] = {
	{"import_id", ASH_ATTR_ID, "From the action import", .flags = ASH_ATTR_REQUIRED},
	{"offset", ASH_ATTR_NUMBER, "Of the part in the image", ASH_UNIT_BYTES, ASH_ATTR_REQUIRED,
	 .max = IMAGE_MAX_BYTES},
	{"data", ASH_ATTR_TEXT, "Up to 168 KiB, in Base64; at least 512 bytes in the first part",
	 .flags = ASH_ATTR_REQUIRED, .min = 4, .max = PART_BYTES / 3 * 4},
	{0},
};

const struct ash_attr v1_upload_result[] = {
	{"complete", ASH_ATTR_BOOL, "It was the last part, and the volume exists"},
	{0},
};
/* clang-format on */

/* The MDM checks each step of the transfer too, but the first comes only with the data. */
static bool check_role(struct v1_call *c)
{
	enum ash_user_role role = c->r->user.role;

	return role == ASH_USER_FRONTEND_CONFIG || role == ASH_USER_CONFIGURE ||
	       role == ASH_USER_ADMINISTRATOR || role == ASH_USER_SUPERUSER ||
	       v1_fail(c, V1_FORBIDDEN, NULL,
		       "Permission denied: an import needs the role FrontendConfig");
}

static bool check_name(struct v1_call *c)
{
	GW_EACH(c->r->view, GW_KIND(VOLUME), o)
		if (!strcmp(o->name, v1_text(c, "name")))
			return v1_fail(c, V1_ALREADY_EXISTS, "name", "\"%s\" already exists",
				       o->name);
	return true;
}

static bool refuse_login(struct v1_call *c, const struct ash_error *err)
{
	if (err->code == ASH_E_IN_USE)
		return v1_fail(c, V1_TOO_MANY_REQUESTS, NULL, "Login refused: %s", err->message);
	if (err->code == ASH_E_DENIED)
		return v1_fail(c, V1_INVALID, "password", "Login refused: %s", err->message);
	return gw_fail_mdm(c->r, err);
}

/*
 * Neither a ticket nor the gateway's certificate gives access to data. So the caller logs in as
 * with `ashlar login`, for a key that only this import has.
 */
static bool certify(struct v1_call *c, struct ash_credentials *credentials)
{
	struct gw_request r = {.gw = c->r->gw, .peer = c->r->peer};
	const char *password = v1_text(c, "password");
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Login body = PB__LOGIN__INIT;
	struct ash_error err;
	Pb__Reply *reply;

	if (c->r->user.is_api_key)
		return v1_fail(
			c, V1_FORBIDDEN, NULL,
			"Permission denied: an API key has no access to data; log in as a user");
	if (!*password)
		return v1_fail(c, V1_INVALID, "password", "An import needs your password");
	body.name = c->r->user.name;
	body.password = (ProtobufCBinaryData){strlen(password), (uint8_t *)password};
	body.key = (ProtobufCBinaryData){ASH_KEY_BYTES, credentials->identity.key};
	body.lifetime_s = GW_SESSION_S;
	req.r_case = PB__REQUEST__R_LOGIN;
	req.login = &body;
	reply = gw_call(&r, &req, &err);
	if (!reply)
		return refuse_login(c, &err);
	err = reply->r_case == PB__REPLY__R_PRINCIPAL && reply->principal->grant
		      ? ash_credentials_accept(credentials, reply->principal->grant)
		      : ash_error_make(ASH_E_INTERNAL, "The MDM sent no certificate");
	ash_pb_free(reply);
	return !ash_failed(&err) || gw_fail_mdm(c->r, &err);
}

/* The members may have been replaced since --mdm was written. */
static void list_mdms(const struct gw_view *view, char *text, size_t room)
{
	size_t at = 0;

	GW_EACH(view, GW_KIND(MDM), o)
		if (at < room)
			at += (size_t)snprintf(text + at, room - at, "%s%s", at ? "," : "",
					       ((const Pb__MdmMember *)o->pb)->client_address);
}

bool v1_begin_import(struct v1_call *c)
{
	char mdms[16 * GW_ADDRESS_BYTES] = "";
	struct gw_import_spec spec = {.volume = v1_text(c, "name"),
				      .file_name = v1_text(c, "file_name"),
				      .mdms = mdms,
				      .pool = v1_id(c, "pool_id"),
				      .size_bytes = v1_number(c, "size_bytes"),
				      .verbatim = v1_flag(c, "verbatim")};
	struct ash_error err;
	uint64_t id;

	if (!check_role(c) || !check_name(c))
		return false;
	list_mdms(c->r->view, mdms, sizeof(mdms));
	spec.credentials = ash_credentials_generate();
	if (c->r->user.has_ticket && !certify(c, spec.credentials)) {
		ash_credentials_free(spec.credentials);
		return false;
	}
	err = gw_import_begin(c->r, &spec, &id);
	if (ash_failed(&err))
		return v1_fail(c, err.code == ASH_E_IN_USE ? V1_TOO_MANY_REQUESTS : V1_INTERNAL,
			       NULL, "%s", err.message);
	gw_set(c->result, "import_id", ash_json_id(id));
	return true;
}

bool v1_upload_part(struct v1_call *c)
{
	ash_auto_free uint8_t *data = ash_xcalloc(1, PART_BYTES);
	const char *text = v1_text(c, "data");
	struct gw_import_outcome outcome;
	struct ash_error err;
	size_t bytes;

	if (!check_role(c))
		return false;
	if (sodium_base642bin(data, PART_BYTES, text, strlen(text), NULL, &bytes, NULL,
			      sodium_base64_VARIANT_ORIGINAL))
		return v1_fail(c, V1_INVALID, "data", "data must be Base64, with padding");
	err = gw_import_feed(c->r, v1_id(c, "import_id"), v1_number(c, "offset"), data, bytes,
			     &outcome);
	if (ash_failed(&err))
		return v1_fail_refused(c, &err);
	c->r->audit = outcome.complete; /* or the log would have a line for each part */
	gw_set_bool(c->result, "complete", outcome.complete);
	if (outcome.lacks_data)
		gw_set_text(
			c->result, "note",
			"the volume is incomplete, because the image lacks data of its original");
	else if (outcome.has_4k_gpt)
		gw_set_text(
			c->result, "note",
			"the disk has a GPT for 4 KiB sectors, so its partitions appear only where "
			"the volume is attached with that logical sector size");
	return true;
}
