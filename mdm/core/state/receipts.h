/* SPDX-License-Identifier: MIT */
/*
 * Receipts: the outcomes of changes that came with an idempotency key.
 *
 * A receipt is written by the command that it covers, so it exists exactly if the change does.
 * Refusals leave none. Receipts are dropped only when a new one is written: those older than
 * MDM_RECEIPT_AGE_MS, and then, while the total weight exceeds MDM_RECEIPTS_WEIGHT, the oldest of
 * the heaviest owner. A flood of keys therefore displaces only its sender's own.
 */
#ifndef ASHLAR_MDM_CORE_STATE_RECEIPTS_H
#define ASHLAR_MDM_CORE_STATE_RECEIPTS_H

#include "mdm/core/state/state.h"

#define MDM_RECEIPT_AGE_MS (24 * 3600 * 1000ll)
#define MDM_RECEIPTS_WEIGHT 20000 /* a step weighs 1, and 1 more for every 16 ids */
#define MDM_RECEIPT_STEPS_MAX 4096

/* Both return NULL if there is none. @receipt may be NULL. */
const Pb__Receipt *mdm_receipt(const struct mdm_state *st, uint64_t id);
const Pb__ReceiptStep *mdm_receipt_step(const Pb__Receipt *receipt, uint32_t step);

/* ASH_E_KEY_REUSED if @receipt, which may be NULL, is that of another request. */
struct ash_error mdm_receipt_match(const Pb__Receipt *receipt, uint64_t owner,
				   const ProtobufCBinaryData *fingerprint);
/* May a command with this receipt be applied? Not if its step is recorded already. */
struct ash_error mdm_receipt_check(const struct mdm_state *st, const Pb__Receipt *proposed);
/* For apply only, after mdm_receipt_check() and the command itself. */
void mdm_receipt_record(struct mdm_state *st, const Pb__Receipt *proposed,
			const struct mdm_result *res);

/* Indexes the receipts of a restored state. Describes what is malformed, or returns NULL. */
const char *mdm_receipts_load(struct mdm_state *st);

#endif
