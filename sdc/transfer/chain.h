/* SPDX-License-Identifier: MIT */
/*
 * A full export stream and its increments, as files in any order. The conventions are those of
 * transfer.h. A result names the newest snapshot.
 */
#ifndef ASHLAR_SDC_TRANSFER_CHAIN_H
#define ASHLAR_SDC_TRANSFER_CHAIN_H

#include "sdc/transfer/transfer.h"

/* Reads every file. Needs no cluster. */
struct ash_error ash_chain_verify(const struct ash_transfer_env *env, char *const *paths,
				  size_t count, struct ash_transfer_result *ret_result);
/* Publishes only the newest state, with a snapshot if @target names one. It may have no `like`. */
struct ash_error ash_chain_restore(const struct ash_transfer_env *env, char *const *paths,
				   size_t count, const struct ash_transfer_target *target,
				   struct ash_transfer_result *ret_result);

#endif
