/* SPDX-License-Identifier: MIT */
/* Shared by the commands for logins, users, API keys, exceptions, syslog and the audit log. */
#ifndef ASHLAR_CLI_ACCESS_H
#define ASHLAR_CLI_ACCESS_H

#include <netinet/in.h>

#include "cli/core/cli.h"
#include "common/base/role.h"

extern const struct cli_verb cli_login_verbs[], cli_logout_verbs[], cli_whoami_verbs[],
	cli_user_verbs[], cli_api_key_verbs[], cli_exception_verbs[], cli_syslog_verbs[],
	cli_audit_verbs[];

extern const struct cli_verb cli_directory_verbs[];

extern const struct cli_opt cli_login_opts[];
int cli_passwd(const struct cli_args *a);
/* Frees @reply. Returns the exit code. */
int cli_show_principal(const struct cli_args *a, Pb__Reply *reply);

struct cli_password {
	char text[ASH_PASSWORD_MAX_BYTES + 6]; /* with a byte order mark and the line's end */
	ProtobufCBinaryData bytes, raw;	       /* without and with a byte order mark */
};

/* Prompts on a terminal, twice if @is_new. Otherwise reads one line of standard input. */
struct ash_error cli_password_read(struct cli_password *ret_password, bool is_new);
/* The same for an existing password other than the caller's. */
struct ash_error cli_password_ask(struct cli_password *ret_password, const char *prompt);
/* Without credentials the connection is plaintext, and no password may be sent. */
struct ash_error cli_check_authenticated(const struct cli_args *a);
/* @a with its full timeout, for after a prompt. */
struct cli_args cli_restart_timeout(const struct cli_args *a);

/* As cli_ask(), and the reply has a body of that kind. */
Pb__Reply *cli_access_ask(const struct cli_args *a, Pb__Request *req, Pb__Reply__RCase kind,
			  struct ash_error *ret_err);
Pb__Reply *cli_who_am_i(const struct cli_args *a, struct ash_error *ret_err);
/* Both return the exit code. */
int cli_access_change(const struct cli_args *a, Pb__AccessChange *change, const char *done, ...)
	__attribute__((format(printf, 3, 4)));
int cli_access_list(const struct cli_args *a, Pb__AccessList list, const char *key,
		    const struct ash_view *view, const struct cli_col *cols);

/* Resolves --address. *@port is the default on entry. */
struct ash_error cli_access_address(const struct cli_args *a, char ret_ip[INET6_ADDRSTRLEN],
				    uint32_t *port);

#endif
