/* SPDX-License-Identifier: MIT */
/* Asks the MDM for what common/health/states.h needs. */
#ifndef ASHLAR_CLI_CORE_STATES_H
#define ASHLAR_CLI_CORE_STATES_H

#include "cli/core/cli.h"
#include "common/health/states.h"

struct cli_states {
	Pb__Reply *status, *targets;
	struct ash_states *index;
};

#define cli_auto_states __attribute__((cleanup(cli_states_done)))

/* @status: NULL to ask for it; otherwise it must outlive @ret. Relations need @with_targets. */
struct ash_error cli_states_load(const struct cli_args *a, const Pb__QueryReply *status,
				 bool with_targets, struct cli_states *ret);
/* Accepts a zeroed one. */
void cli_states_done(struct cli_states *s);

/* The map with the tables of migrations. */
Pb__Reply *cli_query_tables(const struct cli_args *a, struct ash_error *ret_err);
/* As much of it as the alerts of @status need; with @any, also from an MDM that does not lead. */
Pb__Reply *cli_query_for_alerts(const struct cli_args *a, const Pb__QueryReply *status, bool any,
				struct ash_error *ret_err);

#endif
