/* SPDX-License-Identifier: MIT */
/*
 * Reservations in the companion volume. Two slots, at offsets 0 and 512 KiB, are written in turn
 * with FUA. The valid record with the higher sequence number counts, so a torn write leaves the
 * state that was last acknowledged. store.c has the record's layout.
 *
 * One operation runs at a time. Each ends with one call of @done, from a later turn.
 */
#ifndef ASHLAR_SDT_CORE_LU_STORE_H
#define ASHLAR_SDT_CORE_LU_STORE_H

#include "sdc/export/export.h"
#include "sdt/core/lu/reservations.h"

#define SDT_STORE_SLOT_BYTES (512u << 10)

struct sdt_store {
	struct sdc_session session; /* the owner begins and ends it */
	void (*done)(struct sdt_store *store, int status);
	void *owner;
	bool busy;

	struct sdc_request req;
	uint8_t *buffer;
	struct sdt_pr_state *loading;
	uint64_t sequence; /* the highest that may have been written */
	unsigned next_slot;
	bool uncertain; /* a write failed, so @next_slot may hold a state that never took effect */
};

/* Each returns 0, or -ENOMEM without calling @done. */

/* Fills the empty @pr. Fails with -EBADMSG if the records are damaged or have a newer format. */
int sdt_store_load(struct sdt_store *store, struct sdt_pr_state *pr);
int sdt_store_save(struct sdt_store *store, const struct sdt_pr_state *pr);
/* Succeeds only if this node is not fenced and a successor would load @pr, the current state. */
int sdt_store_confirm(struct sdt_store *store, const struct sdt_pr_state *pr);

#endif
