/* SPDX-License-Identifier: MIT */
/* What the verbs of `ashlar target` and `ashlar host-group` share. */
#ifndef ASHLAR_CLI_OBJECTS_TARGET_H
#define ASHLAR_CLI_OBJECTS_TARGET_H

#include "cli/core/cli.h"

extern const struct cli_verb cli_target_verbs[], cli_host_group_verbs[];

static inline const char *cli_note_of(const Pb__Reply *reply)
{
	return reply->r_case == PB__REPLY__R_ADMIN ? reply->admin->note : "";
}

/* target.c. Like suspend and resume, it acts on the verb's --host-group or its --volume. */
int cli_target_move(const struct cli_args *a);

/* target_control.c */
int cli_target_suspend(const struct cli_args *a);
int cli_target_resume(const struct cli_args *a);
int cli_target_reservations(const struct cli_args *a);
int cli_target_clear_reservations(const struct cli_args *a);

/* clang-format off */
#define CLI_RESUME_OPTS \
	{.name = "read-only", .type = CLI_FLAG, .help = "refuse writes from now on"}, \
	{.name = "writable", .type = CLI_FLAG, .help = "accept writes from now on"}

#define CLI_SECRET_OPTS \
	{.name = "secret-file", .type = CLI_TEXT, .arg = "FILE", \
	 .help = "CHAP secret, DHHC-1 key or TLS key of these initiators; - is standard input"}, \
	{.name = "generate-secret", .type = CLI_FLAG, \
	 .help = "instead, generate a secret for each, and print it once"}, \
	{.name = "generate-tls-key", .type = CLI_FLAG, \
	 .help = "instead, generate a key for NVMe/TCP with TLS for each, and print it once"}, \
	{.name = "target-secret-file", .type = CLI_TEXT, .arg = "FILE", \
	 .help = "the secret of the target, for mutual authentication"}, \
	{.name = "generate-target-secret", .type = CLI_FLAG, \
	 .help = "instead, generate that too"}, \
	{.name = "chap-user", .type = CLI_TEXT, .arg = "NAME", \
	 .help = "CHAP name of these initiators (default: their IQN)"}, \
	{.name = "target-chap-user", .type = CLI_TEXT, .arg = "NAME", \
	 .help = "CHAP name of the target, for mutual authentication (default: its IQN)"}, \
	{.name = "insecure", .type = CLI_FLAG, \
	 .help = "allow no secret on a secure cluster, and drop earlier secrets that are not given"}
/* clang-format on */

/* target_hosts.c */
/* The initiators of --initiator and CLI_SECRET_OPTS. Their secrets end with a NUL if generated. */
struct cli_hosts {
	Pb__Initiator **list;
	size_t count;
	bool generated, target_generated;
};

bool cli_hosts_given(const struct cli_args *a);
/* @hosts starts as zeros, and needs cli_hosts_done() after an error too. */
struct ash_error cli_hosts_read(const struct cli_args *a, Pb__TargetProtocol protocol,
				struct cli_hosts *hosts);
void cli_hosts_done(struct cli_hosts *hosts);
#define cli_auto_hosts __attribute__((cleanup(cli_hosts_done)))

/* host_group.c */
/* Leaves *@ret_id alone if the command line has no --host-group. */
struct ash_error cli_host_group_id(const struct cli_args *a, uint64_t *ret_id);

/* target_show.c */
/* Of a reply to the query "targets". Never NULL. */
const Pb__Targets *cli_targets_in(const Pb__Reply *reply);
/* These fail with ASH_E_NOT_FOUND. */
struct ash_error cli_find_host_group(const Pb__Targets *t, const char *name,
				     const Pb__HostGroup **ret_group);
struct ash_error cli_find_publication(const Pb__Targets *t, const char *name,
				      const Pb__Publication **ret_publication);
int cli_target_list(const struct cli_args *a);
int cli_target_list_nodes(const struct cli_args *a);
int cli_host_group_list(const struct cli_args *a);
/* Shows the verb's volume, or else its host group. */
int cli_target_show(const struct cli_args *a);
/* The same after a change, with the generated secrets of @hosts. @note may be empty. */
int cli_target_show_changed(const struct cli_args *a, const char *note,
			    const struct cli_hosts *hosts);

#endif
