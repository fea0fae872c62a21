/* SPDX-License-Identifier: MIT */
/* `ashlar security` and `ashlar token`. */
#ifndef ASHLAR_CLI_SECURITY_H
#define ASHLAR_CLI_SECURITY_H

#include "cli/core/settings.h"

/* Choices in the order of enum ash_identity_kind, from ASH_ID_MDM. */
#define CLI_KIND(text)                                                                             \
	.name = "kind", .type = CLI_CHOICE,                                                        \
	.choices = "mdm|sds|sdc|gateway|script|sdr|server|client", .help = (text)

/* The value of a CLI_KIND option that was given. Logins and API keys are no choice. */
static inline enum ash_identity_kind cli_kind(const struct cli_args *a)
{
	uint64_t kind = ASH_ID_MDM + cli_number(a, "kind");

	kind += kind >= ASH_ID_USER;
	return kind + (kind >= ASH_ID_API_KEY);
}

extern const struct cli_verb cli_security_verbs[], cli_token_verbs[];

/* security.c */
const char *cli_security_mode_name(Pb__SecurityMode mode);
/* For a verb that works on an open cluster, which the credentials of this host's agent predate. */
void cli_ignore_agent_credentials(void);
/* reply->security is set; or NULL and *ret_err. */
Pb__Reply *cli_security_status(const struct cli_args *a, struct ash_error *ret_err);
struct ash_error cli_security_change(const struct cli_args *a, Pb__SecurityChange *change);
enum { CLI_PENDING_REVOCATION = 1, CLI_PENDING_OTHER = 2, CLI_PENDING_ENCRYPTION = 4 };
/* Until pb.SecurityStatus has no pending line of these @topics. */
struct ash_error cli_security_wait(const struct cli_args *a, unsigned topics);
/* Enables and enforces security on a new system. Safe to repeat. */
struct ash_error cli_security_bootstrap(const struct cli_args *a, const char *mdms);
/* Ends a verb: with @err, or with the resulting status. Returns the exit code. */
int cli_security_report(const struct cli_args *a, struct ash_error err, bool with_holders);
/* Prints nothing if @lines is empty. */
void cli_security_print_lines(FILE *out, const char *title, const json_t *lines);

/* encrypt.c */
extern struct cli_settings cli_encrypt_settings;
int cli_security_encrypt(const struct cli_args *a);
/* Adds "encryption_summary", a line for people, to the JSON of the security status. */
void cli_encryption_summary(json_t *status);
void cli_encryption_print(FILE *out, const json_t *encryption, bool enforced);

/* security_enable.c. Checks the verb's --fingerprint values, if it has any. */
struct ash_error cli_security_enable(const struct cli_args *a);

/* trust.c */
extern const struct cli_opt cli_trust_opts[];
int cli_security_trust(const struct cli_args *a);
/* As that verb. @ret_count: the daemons that now trust the CA. */
struct ash_error cli_trust_ca(const char *text, unsigned *ret_count);

/* token.c */
extern const struct cli_opt cli_join_opts[];
extern struct cli_settings cli_issue_settings;
int cli_security_join(const struct cli_args *a);
int cli_security_issue(const struct cli_args *a);

struct ash_token;
/* From standard input, where it may span several lines. Return: 0 or -EINVAL. */
int cli_token_read(struct ash_token *ret_token);

#endif
