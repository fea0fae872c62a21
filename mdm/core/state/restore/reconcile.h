/* SPDX-License-Identifier: MIT */
/*
 * Brings a backup up to date from the maps that SDSs have saved. Pure.
 *
 * An SDS's map is the complete state of its protection domain at one version, and data depends only
 * on versions that an SDS of the domain has seen. So each domain is taken whole from its newest
 * map, and objects outside domains from the newest map of all.
 */
#ifndef ASHLAR_MDM_CORE_RECONCILE_H
#define ASHLAR_MDM_CORE_RECONCILE_H

#include "common/map/map_file.h"
#include "mdm/core/state/state.h"

struct mdm_domain_map {
	uint64_t domain, version, backup_stamp;
	struct ash_map_file file; /* replays without error */
	bool overrules;		  /* the backup may be from a reverted MDM, with a higher version */
	bool used;		  /* set by mdm_reconcile() */
};

/* The state in a backup, or in an SDS's saved map. NULL and *@ret_err if it is damaged. */
struct mdm_state *mdm_backup_read(const struct ash_map_file *file, struct ash_error *ret_err);

/* Turns security off, as if it had never been enabled. Users and audit records stay. */
void mdm_drop_keys(struct mdm_state *st);

/* @maps: at most one per domain; reordered. Return: a new state, or NULL and *@ret_err. */
struct mdm_state *mdm_reconcile(const struct mdm_state *backup, struct mdm_domain_map *maps,
				size_t count, struct ash_error *ret_err);

/* Fills in the changes and changed_pgs of @plan. */
void mdm_reconcile_diff(const struct mdm_state *backup, const struct mdm_state *st,
			Pb__RestorePlan *plan);

#endif
