// SPDX-License-Identifier: MIT
/* ashlar login, logout, user passwd. A session is a short-lived certificate in a credentials file.
 */
#include <errno.h>

#include "cli/security/access.h"
#include "common/base/clean.h"
#include "common/mgmt/enrol.h"

#define LEADER_MS 5000

struct session {
	char path[PATH_MAX];
	char pin_path[PATH_MAX + 4];		 /* keeps the CA fingerprint after a logout */
	char user[64];				 /* of the previous login */
	char fingerprint[ASH_FINGERPRINTS_TEXT]; /* two CAs during a rotation */
	bool shadowed;				 /* ASHLAR_CREDENTIALS selects other credentials */
};

/* Other credentials cannot be recreated from a password, so they are never overwritten. */
static bool use_path(struct session *s, const char *path)
{
	struct ash_error err;
	struct ash_credentials *c = ash_credentials_load(path, &err);
	bool usable = c ? c->identity.kind == ASH_ID_USER : err.code == ASH_E_NOT_FOUND;

	if (c && usable)
		snprintf(s->user, sizeof(s->user), "%s", c->identity.name);
	ash_credentials_free(c);
	snprintf(s->path, sizeof(s->path), "%s", path);
	snprintf(s->pin_path, sizeof(s->pin_path), "%s.ca", s->path);
	return usable;
}

static struct ash_error locate(struct session *s)
{
	const char *selected = getenv("ASHLAR_CREDENTIALS");
	char path[PATH_MAX];

	if (selected && *selected && strcmp(selected, "none") != 0 && use_path(s, selected))
		return ash_error_ok();
	s->shadowed = selected && *selected;
	if (!ash_credentials_user_path(path, sizeof(path)))
		return ash_error_make(
			ASH_E_USAGE,
			"there is no home directory; set ASHLAR_CREDENTIALS to a new file");
	if (!use_path(s, path))
		return ash_error_make(ASH_E_EXISTS,
				      "%.300s is not a usable login session; move it away, or set "
				      "ASHLAR_CREDENTIALS to a new file",
				      path);
	return ash_error_ok();
}

static void recall_fingerprint(struct session *s)
{
	struct ash_credentials *c;
	struct ash_holder holder;
	struct ash_error err;
	FILE *pin;

	ash_holder_init(&holder, &(struct ash_mgmt_opts){.role = "cli"});
	/* The agent can rewrite its file, so it must not choose who gets a password. */
	c = holder.read_only ? NULL : ash_holder_load(&holder, &err);
	pin = c ? NULL : fopen(s->pin_path, "re");
	if (c)
		ash_credentials_ca_fingerprints(c, s->fingerprint);
	if (pin && !fgets(s->fingerprint, sizeof(s->fingerprint), pin))
		*s->fingerprint = '\0';
	if (pin)
		fclose(pin);
	s->fingerprint[strcspn(s->fingerprint, "\n")] = '\0';
	ash_credentials_free(c);
}

static struct ash_error prepare(const struct cli_args *a, struct session *s)
{
	const char *given = cli_text(a, "ca-fingerprint");
	struct ash_error err = locate(s);

	if (ash_failed(&err))
		return err;
	if (cli_given(a, "user"))
		snprintf(s->user, sizeof(s->user), "%s", cli_text(a, "user"));
	if (!*s->user)
		return ash_error_make(ASH_E_USAGE, "--user is missing; example: `%s`",
				      a->verb->example);
	if (!*given)
		recall_fingerprint(s);
	else if (strlen(given) == ASH_FINGERPRINT_TEXT - 1)
		memcpy(s->fingerprint, given, ASH_FINGERPRINT_TEXT);
	if (strspn(s->fingerprint, "0123456789abcdefABCDEF") != ASH_FINGERPRINT_TEXT - 1)
		return ash_error_make(
			ASH_E_USAGE, "the first login needs --ca-fingerprint: the 64 hexadecimal "
				     "digits that `ashlar security status` shows an administrator");
	return err;
}

/* Without a quorum any MDM can log a user in, for diagnosis and recovery. */
static Pb__Reply *ask(const struct cli_args *a, const struct session *s, Pb__Login *body,
		      struct ash_error *ret_err)
{
	struct ash_mgmt_opts opts = {
		.mdms = a->mdms, .role = "cli", .name = "ashlar", .ca_fingerprint = s->fingerprint};
	uint32_t leader_ms = a->timeout_ms / 2 < LEADER_MS ? a->timeout_ms / 2 : LEADER_MS;
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Reply *reply;

	req.r_case = PB__REQUEST__R_LOGIN;
	req.login = body;
	if (body->new_password.len)
		return cli_call(&opts, &req, false, a->timeout_ms, ret_err);
	reply = cli_call(&opts, &req, false, leader_ms, ret_err);
	/* With a field, the leader has answered that the directory is unavailable. */
	if (reply || ret_err->code != ASH_E_UNREACHABLE || *ret_err->field)
		return reply;
	return cli_call(&opts, &req, true, a->timeout_ms - leader_ms, ret_err);
}

static struct ash_error store(const struct session *s, struct ash_credentials *c,
			      const Pb__Reply *reply)
{
	char trusted[ASH_FINGERPRINTS_TEXT];
	struct ash_error err;
	FILE *pin;

	if (reply->r_case != PB__REPLY__R_PRINCIPAL || !reply->principal->user ||
	    !reply->principal->grant)
		return ash_error_make(ASH_E_INTERNAL, "the MDM sent no certificate");
	err = ash_credentials_accept(c, reply->principal->grant);
	if (!ash_failed(&err))
		err = ash_credentials_save(c, s->path);
	pin = ash_failed(&err) ? NULL : fopen(s->pin_path, "we");
	if (pin) {
		fprintf(pin, "%s\n", ash_credentials_ca_fingerprints(c, trusted));
		fclose(pin);
	}
	return err;
}

static int log_in(const struct cli_args *a, bool change_password)
{
	struct cli_password password, new_password = {0};
	Pb__Login body = PB__LOGIN__INIT;
	struct session s = {0};
	struct ash_error err = prepare(a, &s);
	struct ash_credentials *c;
	Pb__Reply *reply;

	if (!ash_failed(&err))
		err = cli_password_read(&password, false);
	if (!ash_failed(&err) && change_password)
		err = cli_password_read(&new_password, true);
	if (ash_failed(&err))
		return cli_fail(a, &err);
	c = ash_credentials_generate();
	body.name = s.user;
	body.password = password.bytes;
	body.new_password = new_password.bytes;
	body.key = (ProtobufCBinaryData){ASH_KEY_BYTES, c->identity.key};
	body.lifetime_s = (uint32_t)cli_number(a, "lifetime");
	reply = ask(a, &s, &body, &err);
	/* Earlier releases stored a byte order mark as part of the password. */
	if (!reply && err.code == ASH_E_DENIED && password.raw.len != password.bytes.len) {
		body.password = password.raw;
		reply = ask(a, &s, &body, &err);
	}
	if (reply)
		err = store(&s, c, reply);
	ash_credentials_free(c);
	if (!reply || ash_failed(&err)) {
		pb__reply__free_unpacked(reply, NULL);
		return cli_fail(a, &err);
	}
	if (s.shadowed)
		fputs("ashlar: unset ASHLAR_CREDENTIALS to use this login\n", stderr);
	if (reply->principal->user->temporary)
		fputs("ashlar: the password is temporary; change it with `ashlar user passwd`\n",
		      stderr);
	return cli_show_principal(a, reply);
}

static int login(const struct cli_args *a)
{
	return log_in(a, false);
}

int cli_passwd(const struct cli_args *a)
{
	return log_in(a, true);
}

static int logout(const struct cli_args *a)
{
	struct session s = {0};
	struct ash_mgmt_opts opts = {
		.mdms = a->mdms, .role = "cli", .name = "ashlar", .credentials = s.path};
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Logout body = PB__LOGOUT__INIT;
	struct ash_error err = locate(&s);
	Pb__Reply none = PB__REPLY__INIT;

	if (ash_failed(&err))
		return cli_fail(a, &err);
	if (!*s.user)
		return cli_show_change(a, &none, "not logged in");
	req.r_case = PB__REQUEST__R_LOGOUT;
	req.logout = &body;
	pb__reply__free_unpacked(cli_call(&opts, &req, false, a->timeout_ms, &err), NULL);
	if (unlink(s.path))
		err = ash_error_make(ASH_E_STATE, "cannot delete %.300s: %s", s.path,
				     strerror(errno));
	else if (!ash_failed(&err) || err.code == ASH_E_DENIED) /* it had already ended */
		return cli_show_change(a, &none, "logged out");
	else
		ash_error_wrap(
			&err,
			"the session file is deleted, but copies stay valid until they expire: ");
	return cli_fail(a, &err);
}

const struct cli_opt cli_login_opts[] = {
	{CLI_NAME_OPT("user", "NAME, or NAME@DIRECTORY (default: that of the current session)"),
	 .bare = true},
	{.name = "ca-fingerprint",
	 .type = CLI_TEXT,
	 .arg = "SHA256",
	 .help = "identifies the cluster at the first login"},
	{.name = "lifetime",
	 .type = CLI_NUMBER,
	 .arg = "SECONDS",
	 .min = 1,
	 .max = ASH_SESSION_MAX_S,
	 .help = "length of the session (default 8h)"},
	{0},
};

const struct cli_verb cli_login_verbs[] = {
	{"login", "", "Log in to a secured cluster",
	 "Prompts for the password, or reads one line of standard input. The session is stored in\n"
	 "~/.config/ashlar/credentials, or in $ASHLAR_CREDENTIALS unless that holds other credentials.",
	 "ashlar login alice", cli_login_opts, login, NULL},
	{0},
};

const struct cli_verb cli_logout_verbs[] = {
	{"logout", "", "End the login session", NULL, "ashlar logout", NULL, logout, NULL},
	{0},
};
