/* SPDX-License-Identifier: MIT */
/* The volumes and contents that a command destroys, from the map before and after it. */
#ifndef ASHLAR_CLI_SNAPSHOT_LOSSES_H
#define ASHLAR_CLI_SNAPSHOT_LOSSES_H

#include "cli/core/cli.h"
#include "common/attr/destructive.h"

struct cli_losses {
	const struct ash_destructive *row;
	Pb__Reply *before;	    /* NULL if the MDM has not answered */
	const Pb__Volume **at_risk; /* in @before */
	size_t count;
};

/* @subject: names the volumes; NULL if the command line does not. A failure is not reported. */
void cli_losses_begin(const struct cli_args *a, const struct ash_destructive *row,
		      const struct cli_value *subject, struct cli_losses *ret_losses);
/* The names of the volumes at risk, or NULL if they are unknown. The caller frees them. */
char *cli_losses_foresee(const struct cli_losses *l);
/* False if one of their pools has no retention. */
bool cli_losses_are_retained(const struct cli_losses *l);
/* Notes on stderr what was lost, and the command that undoes it. */
void cli_losses_report(const struct cli_args *a, const struct cli_losses *l, bool succeeded);
void cli_losses_done(struct cli_losses *l);

#endif
