// SPDX-License-Identifier: MIT
#include "cli/security/access.h"

#include <netdb.h>
#include <stdarg.h>
#include <string.h>
#include <unistd.h>

#include "cli/objects/tenant.h"
#include "common/base/password.h"
#include "common/io/host/endpoint.h"
#include "common/io/host/sock.h"

static void read_line(struct cli_password *p, const char *prompt)
{
	char *typed = isatty(STDIN_FILENO) ? getpass(prompt) : NULL;
	size_t bom;

	if (typed) {
		snprintf(p->text, sizeof(p->text), "%s", typed);
		explicit_bzero(typed, strlen(typed));
	} else if (isatty(STDIN_FILENO) || !fgets(p->text, sizeof(p->text), stdin)) {
		*p->text = '\0';
	}
	bom = ash_bom_bytes(p->text);
	p->raw = (ProtobufCBinaryData){strcspn(p->text, "\r\n"), (uint8_t *)p->text};
	p->bytes = (ProtobufCBinaryData){p->raw.len - bom, p->raw.data + bom};
}

/* The REST API, scli and the console send passwords as JSON. */
static struct ash_error check_new(const struct cli_password *p)
{
	const char *text = (const char *)p->bytes.data;
	json_auto_t *utf8 = json_stringn(text, p->bytes.len);

	if (!utf8)
		return ash_error_make(ASH_E_USAGE,
				      "the password is not UTF-8; save the file as UTF-8, or check "
				      "the terminal's encoding");
	if (ash_password_has_outer_space(text, p->bytes.len))
		fputs("ashlar: warning: " ASH_PASSWORD_SPACE_WARNING "\n", stderr);
	return ash_error_ok();
}

static struct ash_error read_password(struct cli_password *ret_password, const char *prompt,
				      bool is_new)
{
	struct cli_password again;
	struct ash_error err;

	read_line(ret_password, prompt);
	if (!ret_password->bytes.len)
		return ash_error_make(ASH_E_USAGE, "no %spassword on standard input",
				      is_new ? "new " : "");
	if (ret_password->bytes.len > ASH_PASSWORD_MAX_BYTES ||
	    (is_new && ret_password->bytes.len < ASH_PASSWORD_MIN_BYTES))
		return ash_error_make(ASH_E_USAGE, "a password has %d to %d bytes",
				      ASH_PASSWORD_MIN_BYTES, ASH_PASSWORD_MAX_BYTES);
	err = is_new ? check_new(ret_password) : ash_error_ok();
	if (ash_failed(&err) || !is_new || !isatty(STDIN_FILENO))
		return err;
	read_line(&again, "Repeat it: ");
	return strcmp(again.text, ret_password->text)
		       ? ash_error_make(ASH_E_USAGE, "the passwords differ")
		       : ash_error_ok();
}

struct ash_error cli_password_read(struct cli_password *ret_password, bool is_new)
{
	return read_password(ret_password, is_new ? "New password: " : "Password: ", is_new);
}

struct ash_error cli_password_ask(struct cli_password *ret_password, const char *prompt)
{
	return read_password(ret_password, prompt, false);
}

struct cli_args cli_restart_timeout(const struct cli_args *a)
{
	struct cli_args restarted = *a;

	restarted.deadline_ms = cli_now_ms() + a->timeout_ms;
	return restarted;
}

Pb__Reply *cli_access_ask(const struct cli_args *a, Pb__Request *req, Pb__Reply__RCase kind,
			  struct ash_error *ret_err)
{
	Pb__Reply *reply = cli_ask(a, NULL, req, false, ret_err);

	if (!reply ||
	    (reply->r_case == kind && (kind != PB__REPLY__R_PRINCIPAL || reply->principal->user)))
		return reply;
	pb__reply__free_unpacked(reply, NULL);
	*ret_err = ash_error_make(ASH_E_INTERNAL,
				  "incomplete reply; check that the MDM and CLI versions match");
	return NULL;
}

Pb__Reply *cli_who_am_i(const struct cli_args *a, struct ash_error *ret_err)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__WhoAmI body = PB__WHO_AM_I__INIT;

	req.r_case = PB__REQUEST__R_WHO_AM_I;
	req.who_am_i = &body;
	return cli_access_ask(a, &req, PB__REPLY__R_PRINCIPAL, ret_err);
}

struct ash_error cli_check_authenticated(const struct cli_args *a)
{
	struct ash_error err;
	Pb__Reply *reply = cli_who_am_i(a, &err);

	if (!reply)
		return err;
	if (reply->principal->mode == PB__SECURITY_MODE__SECURITY_OPEN)
		err = ash_error_make(ASH_E_STATE,
				     "the cluster is open; run `ashlar security enable` first");
	else if (!reply->principal->kind)
		err = ash_error_make(ASH_E_DENIED,
				     "permission denied: run `ashlar login` first, or run "
				     "this command as root on an MDM host");
	pb__reply__free_unpacked(reply, NULL);
	return err;
}

int cli_access_change(const struct cli_args *a, Pb__AccessChange *change, const char *done, ...)
{
	Pb__Request req = PB__REQUEST__INIT;
	struct ash_error err;
	Pb__Reply *reply;
	char text[200];
	va_list ap;
	int code;

	va_start(ap, done);
	vsnprintf(text, sizeof(text), done, ap);
	va_end(ap);
	req.r_case = PB__REQUEST__R_ACCESS;
	req.access = change;
	reply = cli_access_ask(a, &req, PB__REPLY__R_ADMIN, &err);
	if (!reply)
		return cli_fail(a, &err);
	code = cli_show_change(a, reply, text);
	pb__reply__free_unpacked(reply, NULL);
	return code;
}

int cli_access_list(const struct cli_args *a, Pb__AccessList list, const char *key,
		    const struct ash_view *view, const struct cli_col *cols)
{
	Pb__AccessQuery query = PB__ACCESS_QUERY__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	struct ash_error err;
	Pb__Reply *reply;
	json_t *rows;

	query.list = list;
	if (cli_has(a, "after")) {
		query.changes_only = cli_given(a, "after");
		query.after = cli_number(a, "after");
		query.limit = (uint32_t)cli_number(a, "limit");
	}
	req.r_case = PB__REQUEST__R_ACCESS_QUERY;
	req.access_query = &query;
	reply = cli_access_ask(a, &req, PB__REPLY__R_ACCESS, &err);
	if (!reply)
		return cli_fail(a, &err);
	rows = cli_rows_with_tenants(a, view, (struct ash_facts){.access = reply->access});
	pb__reply__free_unpacked(reply, NULL);
	if (a->json || !cli_has(a, "names") || !cli_given(a, "names"))
		return cli_show_list(a, key, rows, cols);
	for (size_t i = 0; i < json_array_size(rows); i++)
		cli_line(a->out, "",
			 json_string_value(json_object_get(json_array_get(rows, i), "name")));
	json_decref(rows);
	return cli_written(a);
}

struct ash_error cli_access_address(const struct cli_args *a, char ret_ip[INET6_ADDRSTRLEN],
				    uint32_t *port)
{
	struct sockaddr_storage address;
	struct ash_endpoint at;
	struct ash_error err;
	socklen_t length;

	if (ash_endpoint_parse(cli_text(a, "address"), (uint16_t)*port, &at, &err))
		return ash_error_make(ASH_E_USAGE, "--address: %s", err.message);
	length = ash_sock_address(&at, &address);
	if (getnameinfo((struct sockaddr *)&address, length, ret_ip, INET6_ADDRSTRLEN, NULL, 0,
			NI_NUMERICHOST))
		return ash_error_make(ASH_E_USAGE, "--address is not an IP address");
	*port = at.port;
	return ash_error_ok();
}
