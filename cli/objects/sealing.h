/* SPDX-License-Identifier: MIT */
/* The sealing settings of pools and volumes. */
#ifndef ASHLAR_CLI_OBJECTS_SEALING_H
#define ASHLAR_CLI_OBJECTS_SEALING_H

#include "cli/core/cli.h"
#include "cli/core/progress.h"

extern const struct cli_opt cli_volume_seal_opts[];
int cli_volume_seal(const struct cli_args *a);
/* For --wait. Fails if the request has ended without being carried out. */
struct ash_error cli_seal_progress(uint64_t volume, const Pb__QueryReply *status,
				   const Pb__Map *map, struct cli_progress *p);

/* Fails unless the feature is enabled. An MDM of an earlier release could ignore the request. */
struct ash_error cli_sealing_require(const struct cli_args *a);
/* Adds --cold-pool, if it is given, to the attributes @values of @pool. */
struct ash_error cli_cold_pool_read(const struct cli_args *a, const Pb__Map *map,
				    const Pb__Pool *pool, json_t *values);

#define CLI_SEALING_COLS                                                                           \
	{"Sealing", "sealing", CLI_COL_TEXT}, {"  hot", "hot_bytes", CLI_COL_SIZE},                \
		{"  sealed", "sealed_bytes", CLI_COL_SIZE},                                        \
		{"  raw size of shards", "shard_bytes", CLI_COL_SIZE},                             \
		{"  raw as % of sealed", "shard_percent", CLI_COL_NUMBER},                         \
		{"  chunks to seal", "due_chunks", CLI_COL_NUMBER},                                \
		{"  chunks to unseal", "unseal_chunks", CLI_COL_NUMBER},                           \
		{"  chunks degraded", "degraded_chunks", CLI_COL_NUMBER},                          \
		{"  chunks at risk", "at_risk_chunks", CLI_COL_NUMBER},                            \
		{"  chunks unavailable", "unavailable_chunks", CLI_COL_NUMBER},                    \
	{                                                                                          \
		"  chunks lost", "lost_chunks", CLI_COL_NUMBER                                     \
	}

#endif
