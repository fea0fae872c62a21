/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_CLI_OBJECTS_TENANT_H
#define ASHLAR_CLI_OBJECTS_TENANT_H

#include "cli/core/cli.h"

extern const struct cli_verb cli_tenant_verbs[];

/*
 * Sets facts->map if an object of @view has a tenant, whose name is only there. Returns the reply
 * that holds it, or NULL. If the query fails, the names are empty.
 */
Pb__Reply *cli_load_tenants(const struct cli_args *a, const struct ash_view *view,
			    struct ash_facts *facts);
/* ash_view_list() with those names, for @facts without a map. */
json_t *cli_rows_with_tenants(const struct cli_args *a, const struct ash_view *view,
			      struct ash_facts facts);

#endif
