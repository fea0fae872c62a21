/* SPDX-License-Identifier: MIT */
/* Asks the MDM for what states.h needs, through the caller's connection. */
#ifndef ASHLAR_COMMON_HEALTH_LOAD_H
#define ASHLAR_COMMON_HEALTH_LOAD_H

#include "common/health/states.h"
#include "common/map/pages.h"

/* The map with its rows and the tables of migrations, in ->query->map. Or NULL and *ret_err. */
Pb__Reply *ash_query_full_map(ash_ask_fn *ask, void *arg, struct ash_error *ret_err);
/* As much of that as the states and alerts of @status need. */
Pb__Reply *ash_query_map_for_alerts(ash_ask_fn *ask, void *arg, const Pb__QueryReply *status,
				    struct ash_error *ret_err);

/**
 * ash_states_load() - index @status, which must outlive the index.
 * @ret_targets: NULL if no relations are needed. Else it gets the reply to the query "targets", or
 *	NULL from an MDM that predates them. Free it after the index, also after an error.
 * Return: NULL and *ret_err if a query fails.
 */
struct ash_states *ash_states_load(ash_ask_fn *ask, void *arg, const Pb__QueryReply *status,
				   Pb__Reply **ret_targets, struct ash_error *ret_err);

#endif
