/* SPDX-License-Identifier: MIT */
/* Asks the MDM for what states.h needs, through the caller's connection. */
#ifndef ASHLAR_COMMON_HEALTH_LOAD_H
#define ASHLAR_COMMON_HEALTH_LOAD_H

#include "common/base/err.h"
#include "common/health/states.h"
#include "proto/mgmt/ashlar.pb-c.h"

/* Returns the MDM's reply, or NULL and *ret_err. */
typedef Pb__Reply *ash_ask_fn(void *arg, Pb__Request *req, struct ash_error *ret_err);

/* The map with its rows and the tables of migrations, in ->query->map. Or NULL and *ret_err. */
Pb__Reply *ash_query_full_map(ash_ask_fn *ask, void *arg, struct ash_error *ret_err);

/**
 * ash_states_load() - index @status, which must outlive the index.
 * @ret_targets: NULL if no relations are needed. Else it gets the reply to the query "targets", or
 *	NULL from an MDM that predates them. Free it after the index, also after an error.
 * Return: NULL and *ret_err if a query fails.
 */
struct ash_states *ash_states_load(ash_ask_fn *ask, void *arg, const Pb__QueryReply *status,
				   Pb__Reply **ret_targets, struct ash_error *ret_err);

#endif
