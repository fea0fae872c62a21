/* SPDX-License-Identifier: MIT */
/* What the nouns snapshot, snapshot-policy and volume share. */
#ifndef ASHLAR_CLI_SNAPSHOT_H
#define ASHLAR_CLI_SNAPSHOT_H

#include "cli/core/cli.h"
#include "common/io/host/zone.h"

#define CLI_DURATION(option, least, text)                                                          \
	.name = (option), .type = CLI_NUMBER, .arg = "SECONDS", .min = (least),                    \
	.max = 3650 * 86400ull, .help = (text)
#define CLI_PROTECTION(option, least, text)                                                        \
	CLI_DURATION(option, least, text), .period = CLI_PERIOD_PROTECTION
#define CLI_DELETE_MODE                                                                            \
	.name = "mode", .type = CLI_CHOICE,                                                        \
	.choices = "only-me|including-descendants|descendants-only|whole-vtree",                   \
	.help = "which snapshots and clones go with it (default only-me: none)"
#define CLI_PURGE .name = "purge", .type = CLI_FLAG, .help = "skip the pool's undelete retention"

extern const struct cli_verb cli_snapshot_verbs[], cli_snapshot_policy_verbs[];

/* ---------------------------------------------------------------- snapshot.c */

/* As cli_change(), with Admin.volume and Admin.name given. */
Pb__Reply *cli_change_named(const struct cli_args *a, Pb__Command__CCase c_case, void *body,
			    char *volume, char *name, struct ash_error *ret_err);
/* Prints the message and frees @reply; or, without one, prints @err. Returns the exit code. */
int cli_show_outcome(const struct cli_args *a, Pb__Reply *reply, const struct ash_error *err,
		     const char *fmt, ...) __attribute__((format(printf, 4, 5)));

extern const struct cli_opt cli_clone_opts[];
int cli_volume_clone(const struct cli_args *a);
int cli_volume_delete(const struct cli_args *a);

/* ---------------------------------------------------------------- snapshot_show.c */

extern const struct cli_object cli_snapshot_object, cli_merge_object;

/* ---------------------------------------------------------------- schedule.c */

/* A Pb__Schedule with room for its strings. */
struct cli_schedule {
	Pb__Schedule pb;
	char rule[ASH_ZONE_RULE_BYTES];
};
/* Reads --at and --zone. @current (may be NULL) supplies the one that is not given. */
struct ash_error cli_schedule_read(const struct cli_args *a, const Pb__Schedule *current,
				   struct cli_schedule *ret_schedule);

/* The request number in @body makes it safe to send again after an MDM failover. */
Pb__Reply *cli_change_once(const struct cli_args *a, Pb__Command__CCase c_case, void *body,
			   uint64_t *request, char *name, struct ash_error *ret_err);

/* ---------------------------------------------------------------- undelete.c */

extern const struct cli_opt cli_undelete_opts[], cli_purge_opts[];
extern const struct cli_object cli_deleted_object;
int cli_volume_undelete(const struct cli_args *a); /* and purge */

#endif
