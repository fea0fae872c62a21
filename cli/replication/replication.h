/* SPDX-License-Identifier: MIT */
/* The nouns peer and replication. */
#ifndef ASHLAR_CLI_REPLICATION_REPLICATION_H
#define ASHLAR_CLI_REPLICATION_REPLICATION_H

#include "cli/core/cli.h"

extern const struct cli_verb cli_peer_verbs[], cli_replication_verbs[];

/* ---------------------------------------------------------------- replication_show.c */

/* reply->query->replication is there; else NULL and the error. */
Pb__Reply *cli_replication_query(const struct cli_args *a, struct ash_error *ret_err);
/* NULL and the error. */
const Pb__GroupStatus *cli_replication_find(const Pb__ReplicationStatus *status, const char *name,
					    struct ash_error *ret_err);
/* One row per group, for cli_replication_cols. @status may be NULL. */
json_t *cli_replication_rows(const Pb__ReplicationStatus *status, const struct ash_states *states);
extern const struct cli_col cli_replication_cols[];
int cli_replication_list(const struct cli_args *a);
int cli_replication_show(const struct cli_args *a);
int cli_replication_daemons(const struct cli_args *a);

#endif
