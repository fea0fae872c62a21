/* SPDX-License-Identifier: MIT */
/* ashlar cache: the verbs (cache.c), their rows, their waits, and the removal of a lost SSD. */
#ifndef ASHLAR_CLI_OBJECTS_CACHE_H
#define ASHLAR_CLI_OBJECTS_CACHE_H

#include "cli/core/cli.h"
#include "common/map/caches.h"

extern const struct cli_verb cli_cache_verbs[];

int cli_cache_list(const struct cli_args *a);
int cli_cache_show(const struct cli_args *a);

/**
 * struct cli_cache_outcome - what a wait has seen of the cache.
 * @unused: it failed before it was formatted.
 * @path: where its SSD was last reported; empty if it was gone at once.
 * @path_reused: the verb's --path now belongs to another cache or an open device.
 */
struct cli_cache_outcome {
	bool unused, path_reused;
	char path[256];
};

/**
 * cli_cache_wait() - wait until every device has carried out the orders for cache @id.
 * Return: also ok once the cache is gone; an error if a share has failed.
 */
struct ash_error cli_cache_wait(const struct cli_args *a, uint64_t id,
				struct cli_cache_outcome *ret_outcome);

/* `cache remove --lost`. Returns the exit code. */
int cli_cache_remove_lost(const struct cli_args *a);

#endif
