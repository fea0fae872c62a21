// SPDX-License-Identifier: MIT
/* ashlar security: mode, status, rotation and revocation. */
#include "cli/security/security.h"

#include <stdlib.h>

#include "cli/server/agents.h"
#include "common/base/failover.h"
#include "common/base/role.h"
#include "common/mgmt/enrol.h"
#include "common/tls/cert.h"

#define ENFORCE_WAIT_S 300

const char *cli_security_mode_name(Pb__SecurityMode mode)
{
	if (mode == PB__SECURITY_MODE__SECURITY_OPEN)
		return "open";
	return mode == PB__SECURITY_MODE__SECURITY_PERMISSIVE ? "permissive" : "enforced";
}

Pb__Reply *cli_security_status(const struct cli_args *a, struct ash_error *ret_err)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Ping body = PB__PING__INIT;
	Pb__Reply *reply;

	req.r_case = PB__REQUEST__R_SECURITY_STATUS;
	req.security_status = &body;
	reply = cli_ask(a, NULL, &req, false, ret_err);
	if (!reply || reply->r_case == PB__REPLY__R_SECURITY)
		return reply;
	pb__reply__free_unpacked(reply, NULL);
	*ret_err = ash_error_make(ASH_E_INTERNAL, "the MDM's reply has no security status");
	return NULL;
}

struct ash_error cli_security_change(const struct cli_args *a, Pb__SecurityChange *change)
{
	Pb__Request req = PB__REQUEST__INIT;
	struct ash_error err;

	req.r_case = PB__REQUEST__R_SECURITY;
	req.security = change;
	pb__reply__free_unpacked(cli_ask(a, NULL, &req, false, &err), NULL);
	return err;
}

static unsigned topic_of(const char *pending)
{
	return strncmp(pending, "revocation", strlen("revocation")) ? CLI_PENDING_OTHER
								    : CLI_PENDING_REVOCATION;
}

static struct ash_error check_pending(const struct cli_args *a, const Pb__SecurityStatus *s,
				      unsigned topics)
{
	const char *line = NULL;

	if ((topics & CLI_PENDING_ENCRYPTION) && s->encryption && s->encryption->n_pending)
		line = s->encryption->pending[0];
	for (size_t i = 0; i < s->n_pending && !line; i++)
		if (topics & topic_of(s->pending[i]))
			line = s->pending[i];
	if (!line)
		return ash_error_ok();
	return ash_error_make(
		ASH_E_STATE,
		"not complete after %u s: %.300s. The cluster keeps trying; see `ashlar security status`",
		a->timeout_ms / 1000, line);
}

struct ash_error cli_security_wait(const struct cli_args *a, unsigned topics)
{
	struct ash_error err, pending = ash_error_ok();

	do {
		Pb__Reply *reply = cli_security_status(a, &err);

		if (!reply)
			return ash_failed(&pending) && err.code == ASH_E_UNREACHABLE ? pending
										     : err;
		pending = check_pending(a, reply->security, topics);
		pb__reply__free_unpacked(reply, NULL);
	} while (ash_failed(&pending) && cli_pause(a));
	return pending;
}

static struct ash_error set_mode(const struct cli_args *a, Pb__SecurityMode mode, bool force)
{
	Pb__SecurityChange change = PB__SECURITY_CHANGE__INIT;

	change.op = PB__SECURITY_OP__SECURITY_SET_MODE;
	change.mode = mode;
	change.force = force;
	return cli_security_change(a, &change);
}

struct ash_error cli_security_bootstrap(const struct cli_args *a, const char *mdms)
{
	struct cli_args at = *a;
	struct ash_error err;
	Pb__Reply *reply;

	at.mdms = mdms;
	err = cli_security_enable(&at);
	reply = ash_failed(&err) ? NULL : cli_query_layout(&at, "map", &err);
	/* Repeated on a cluster in service, it must not lock anybody out. */
	if (reply)
		err = set_mode(&at, PB__SECURITY_MODE__SECURITY_ENFORCED,
			       !reply->query->map->n_sdss);
	pb__reply__free_unpacked(reply, NULL);
	if (ash_failed(&err))
		ash_error_wrap(&err, "the system exists, but security is not enforced; repeat the "
				     "command as root on an MDM host: ");
	return err;
}

/* ---------------------------------------------------------------- status */

static const struct cli_col summary_cols[] = {
	{"Security", "mode", CLI_COL_TEXT},
	{"CA fingerprint", "ca_fingerprint", CLI_COL_TEXT},
	{"Encryption", "encryption_summary", CLI_COL_TEXT},
	{0},
};

static const struct cli_col credential_cols[] = {
	{"KIND", "kind", CLI_COL_TEXT},
	{"NAME", "name", CLI_COL_TEXT},
	{"ROLE", "role", CLI_COL_TEXT},
	{"STATE", "state", CLI_COL_TEXT},
	{0},
};

static json_t *lines_json(char **lines, size_t count)
{
	json_t *list = json_array();

	for (size_t i = 0; i < count; i++)
		json_array_append_new(list, cli_json_text(lines[i]));
	return list;
}

static json_t *status_json(const Pb__SecurityStatus *s)
{
	const ProtobufCBinaryData *ca = &s->ca_certificate;
	ash_auto_facts struct ash_facts facts = {.security = s};
	char text[ASH_FINGERPRINT_TEXT];

	return json_pack(
		"{s:s, s:s?, s:o, s:o, s:o, s:o}", "mode", cli_security_mode_name(s->mode),
		"ca_fingerprint", ca->len ? ash_cert_fingerprint(ca->data, ca->len, text) : NULL,
		"credentials", ash_view_list(&ash_credential_view, &facts, ASH_CLI), "pending",
		lines_json(s->pending, s->n_pending), "blockers",
		lines_json(s->blockers, s->n_blockers), "encryption",
		s->encryption ? ash_view_one(&ash_encryption_view, &facts, ASH_CLI, s->encryption)
			      : json_null());
}

void cli_security_print_lines(FILE *out, const char *title, const json_t *lines)
{
	if (json_array_size(lines))
		cli_line(out, "", title);
	for (size_t i = 0; i < json_array_size(lines); i++)
		cli_line(out, "  - ", json_string_value(json_array_get(lines, i)));
}

int cli_security_report(const struct cli_args *a, struct ash_error err, bool with_holders)
{
	Pb__Reply *reply = ash_failed(&err) ? NULL : cli_security_status(a, &err);
	json_t *value;
	bool enforced;

	if (!reply)
		return cli_fail(a, &err);
	value = status_json(reply->security);
	enforced = reply->security->mode == PB__SECURITY_MODE__SECURITY_ENFORCED;
	pb__reply__free_unpacked(reply, NULL);
	if (a->json)
		return cli_show_json(a, value);
	cli_encryption_summary(value);
	cli_fields(a->out, value, summary_cols);
	if (with_holders && json_array_size(json_object_get(value, "credentials")))
		cli_table(a->out, json_object_get(value, "credentials"), credential_cols);
	cli_security_print_lines(a->out, "Pending:", json_object_get(value, "pending"));
	cli_security_print_lines(
		a->out, "Before `ashlar security enforce`:", json_object_get(value, "blockers"));
	cli_encryption_print(a->out, json_object_get(value, "encryption"), enforced);
	json_decref(value);
	return cli_written(a);
}

/* ---------------------------------------------------------------- verbs */

static int status(const struct cli_args *a)
{
	return cli_security_report(a, ash_error_ok(), true);
}

/* They have only the role Monitor, so nothing is lost. */
void cli_ignore_agent_credentials(void)
{
	struct ash_holder holder;

	ash_holder_init(&holder, &(struct ash_mgmt_opts){.role = "cli"});
	if (holder.read_only)
		setenv("ASHLAR_CREDENTIALS", "none", 1);
}

static int enable(const struct cli_args *a)
{
	cli_ignore_agent_credentials();
	return cli_security_report(a, cli_security_enable(a), false);
}

/* Also false without an answer, which the change then reports. */
static bool has_blockers(const struct cli_args *a)
{
	struct ash_error err;
	cli_auto_reply Pb__Reply *reply = cli_security_status(a, &err);

	return reply && reply->security->n_blockers &&
	       reply->security->mode == PB__SECURITY_MODE__SECURITY_PERMISSIVE;
}

static int enforce(const struct cli_args *a)
{
	struct cli_args step = cli_step(a, ENFORCE_WAIT_S);

	if (cli_given(a, "wait")) {
		while (has_blockers(&step) && cli_pause(&step))
			continue;
		step = cli_step(a, a->timeout_ms / 1000);
		a = &step;
	}
	return cli_security_report(
		a, set_mode(a, PB__SECURITY_MODE__SECURITY_ENFORCED, cli_given(a, "force")), false);
}

static int relax(const struct cli_args *a)
{
	return cli_security_report(a, set_mode(a, PB__SECURITY_MODE__SECURITY_PERMISSIVE, false),
				   false);
}

static struct ash_error read_trust_epoch(const struct cli_args *a, uint64_t *ret_epoch,
					 bool *ret_rotating)
{
	struct ash_error err;
	Pb__Reply *reply = cli_security_status(a, &err);

	if (!reply)
		return err;
	*ret_epoch = reply->security->epoch;
	*ret_rotating = reply->security->phase != PB__TRUST_PHASE__TRUST_STABLE;
	pb__reply__free_unpacked(reply, NULL);
	return ash_error_ok();
}

/* Returns once the new CA exists, so that a login that follows learns it. */
static struct ash_error start_rotation(const struct cli_args *a, Pb__SecurityChange *change)
{
	uint64_t before = 0, now = 0;
	bool rotating = false;
	struct ash_error err = read_trust_epoch(a, &before, &rotating);

	if (!ash_failed(&err))
		err = cli_security_change(a, change);
	if (ash_failed(&err) || rotating) /* the earlier rotation may take any time */
		return err;
	do
		err = read_trust_epoch(a, &now, &rotating);
	while (!ash_failed(&err) && now == before && cli_pause(a));
	return err;
}

static int rotate(const struct cli_args *a)
{
	Pb__SecurityChange change = PB__SECURITY_CHANGE__INIT;
	struct cli_args step = *a;
	struct ash_error err;

	change.op = PB__SECURITY_OP__SECURITY_ROTATE;
	change.force = cli_given(a, "force");
	/* A new leader drops no holder that may still be looking for it. */
	if (change.force && !a->timeout_given) {
		step.timeout_ms += ASH_FAILOVER_MS;
		step.deadline_ms += ASH_FAILOVER_MS;
	}
	err = start_rotation(&step, &change);
	if (!ash_failed(&err) && !cli_given(a, "no-wait"))
		err = cli_security_wait(&step, CLI_PENDING_OTHER);
	return cli_security_report(&step, err, false);
}

static int revoke_holder(const struct cli_args *a)
{
	Pb__SecurityChange change = PB__SECURITY_CHANGE__INIT;
	Pb__Credential which = PB__CREDENTIAL__INIT;
	struct ash_error err;

	which.kind = cli_kind(a);
	which.name = cli_text(a, "name");
	change.op = PB__SECURITY_OP__SECURITY_REVOKE;
	change.credential = &which;
	err = cli_security_change(a, &change);
	if (!ash_failed(&err) && !cli_given(a, "no-wait"))
		err = cli_security_wait(a, CLI_PENDING_REVOCATION);
	return cli_security_report(a, err, true);
}

#define NO_WAIT                                                                                    \
	.name = "no-wait", .type = CLI_FLAG, .help = "return before every node has confirmed"

static const struct cli_opt enable_opts[] = {
	{.name = "fingerprint",
	 .type = CLI_TEXT,
	 .arg = "SHA256",
	 .many = true,
	 .help = "expected certificate of an MDM, from its log; once per MDM"},
	{0},
};

static const struct cli_opt enforce_opts[] = {
	{CLI_FORCE("even if that locks out nodes or callers")},
	{.name = "wait",
	 .type = CLI_FLAG,
	 .help = "first wait until it locks out nobody, for 5 minutes or --timeout"},
	{0},
};

static const struct cli_opt rotate_opts[] = {
	{CLI_FORCE("do not wait for absent holders, who must then enrol again")},
	{NO_WAIT},
	{0},
};

static const struct cli_opt revoke_opts[] = {
	{CLI_KIND("kind of holder"), .required = true},
	{CLI_NEW_NAME("as listed by `ashlar security status`")},
	{NO_WAIT},
	{0},
};

const struct cli_verb cli_security_verbs[] = {
	{"security", "status", "Show the security mode and enrolled holders", NULL,
	 "ashlar security status", NULL, status, NULL},
	{"security", "enable", "Create the cluster CA and enter permissive mode",
	 "Every MDM must be running. Nodes without credentials keep working. Safe to repeat.",
	 "ashlar security enable", enable_opts, enable, NULL},
	{"security", "enforce", "Refuse everybody without credentials",
	 "Fails while that would lock out a node or a recent caller, and names them.",
	 "ashlar security enforce", enforce_opts, enforce, NULL},
	{"security", "relax", "Return from enforced to permissive mode", NULL,
	 "ashlar security relax", NULL, relax, NULL},
	{"security", "encrypt", "Set the encryption of volume data in transit",
	 "I/O continues. Security must be enforced. With `preferred`, clients that cannot encrypt keep\n"
	 "working. `required` fails while it would cut off a sender without an exception, and names them.",
	 "ashlar security encrypt required --except host7", cli_encrypt_settings.opts,
	 cli_security_encrypt, NULL},
	{"security", "rotate", "Replace the CA and the data-path secrets",
	 "I/O continues. Unused join tokens become invalid, and users must log in again.",
	 "ashlar security rotate --timeout 5m", rotate_opts, rotate, NULL},
	{"security", "revoke", "Revoke the credentials of a node or script",
	 "Its sessions end. To return, it needs a new token that names it.",
	 "ashlar security revoke --kind sdc --name host5", revoke_opts, revoke_holder, NULL},
	{"security", "join", "Enrol this host with a join token",
	 "For clients that are not running yet, and for scripts. Daemons enrol themselves.",
	 "ashlar security join --kind sdc", cli_join_opts, cli_security_join, NULL},
	{"security", "trust", "Let this host's daemons trust the CA of a restored cluster",
	 "Run it as root, after `ashlar mdm restore --new-ca`. The daemons need no restart.",
	 "ashlar security trust CERTIFICATE", cli_trust_opts, cli_security_trust, NULL},
	{"security", "issue", "Write a credentials file for a script",
	 "Use it with ASHLAR_CREDENTIALS=FILE. Earlier credentials of that name are revoked.",
	 "ashlar security issue --name nagios --role Monitor --out nagios.pem",
	 cli_issue_settings.opts, cli_security_issue, NULL},
	{0},
};
