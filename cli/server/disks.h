/* SPDX-License-Identifier: MIT */
/* Choosing the disks that a command overwrites. */
#ifndef ASHLAR_CLI_SERVER_DISKS_H
#define ASHLAR_CLI_SERVER_DISKS_H

#include "cli/server/agents.h"
#include "common/map/agents/disks.h"

#define CLI_DISK_ARG "SERIAL|SERVER:NAME"

/* Borrowed from the reply to the query "agents". */
struct cli_disk {
	const Pb__AgentStatus *server;
	const Pb__Disk *disk;
};

/* ---------------------------------------------------------------- disk_choice.c */

/* @text is its serial number, or SERVER:NAME. */
bool cli_disk_is_named(const Pb__Agent *server, const Pb__Disk *disk, const char *text);
/* The one disk of that name; with @only, among that server's. */
struct ash_error cli_disk_find(const Pb__QueryReply *q, const Pb__AgentStatus *only,
			       const char *text, struct cli_disk *ret);
/* Fails, with advice, unless it can be added as it is. */
struct ash_error cli_disk_check_free(const struct cli_args *a, const Pb__Agent *server,
				     const Pb__Disk *disk);
/* What the MDM would say against a wipe, as far as @map tells. */
struct ash_error cli_disk_check_wipe(const Pb__Map *map, const Pb__Agent *server,
				     const Pb__Disk *disk);
/* Of the same medium, as far as that is known. */
bool cli_disk_is_like(const Pb__Disk *disk, const Pb__Device *dev);
const Pb__AgentStatus *cli_agent_of_sds(const Pb__QueryReply *q, const char *sds);
/*
 * Unless --force is given: asks a person, and warns a script, if an agent finds unrecognized data
 * or a failing disk at @path of @sds. Restarts the time limit of @a.
 */
struct ash_error cli_disk_confirm_path(struct cli_args *a, const char *sds, const char *path);

/* ---------------------------------------------------------------- successors.c */

/* For `server replace`: turns the disks' names into paths, or matches free disks and asks. */
struct ash_error cli_choose_successors(struct cli_args *a, Pb__CmdOperation *c);

/* ---------------------------------------------------------------- wipe.c */

extern const struct cli_opt cli_disk_wipe_opts[];
int cli_disk_wipe(const struct cli_args *a);

#endif
