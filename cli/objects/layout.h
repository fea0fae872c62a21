/* SPDX-License-Identifier: MIT */
/* The replica count and sites of a pool, and the sites of fault sets and MDMs. */
#ifndef ASHLAR_CLI_OBJECTS_LAYOUT_H
#define ASHLAR_CLI_OBJECTS_LAYOUT_H

#include "cli/core/cli.h"
#include "common/map/replicas.h"

/* clang-format off */
#define CLI_LAYOUT_OPTS \
	{.name = "replicas", .type = CLI_NUMBER, .arg = "N", .min = ASH_REPLICAS_DEFAULT, \
	 .max = ASH_REPLICAS_MAX, .help = "replicas of each block: 2 (default) or 3"}, \
	{.name = "sites", .type = CLI_TEXT, .arg = "SITE,SITE", \
	 .help = "keep a replica at each of these sites, or none"}, \
	{CLI_NAME_OPT("preferred-site", "site of the primaries, or none")}
#define CLI_SITE_OPT {CLI_NAME_OPT("site", "its site, or none"), .required = true, .bare = true}
/* clang-format on */

struct cli_layout {
	Pb__PoolLayout pb;
	char *site[ASH_REPLICAS_MAX];
	char text[512];
};

/* Reads CLI_LAYOUT_OPTS. *@ret_layout points into @storage, or is NULL if none was given. */
struct ash_error cli_layout_read(const struct cli_args *a, struct cli_layout *storage,
				 Pb__PoolLayout **ret_layout);
/* Adds "replicas", "sites" and "preferred_site" to a pool's row. */
void cli_layout_show(json_t *row, const Pb__Pool *pool);

int cli_fault_set_set_site(const struct cli_args *a);
int cli_mdm_set_site(const struct cli_args *a);

#endif
