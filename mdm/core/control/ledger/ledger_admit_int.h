/* SPDX-License-Identifier: MIT */
/* Shared by the files of the ledger's admission. */
#ifndef ASHLAR_MDM_CORE_CONTROL_LEDGER_ADMIT_INT_H
#define ASHLAR_MDM_CORE_CONTROL_LEDGER_ADMIT_INT_H

#include <string.h>

#include "common/base/size.h"
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/state/sealing/sealing.h"

struct size_text {
	char text[24];
};

static inline struct size_text rounded(uint64_t bytes)
{
	struct size_text t;

	ash_size_format(bytes, t.text, sizeof(t.text));
	return t;
}

static inline struct size_text exact(uint64_t bytes)
{
	struct size_text t;

	ash_size_exact(bytes, t.text, sizeof(t.text));
	return t;
}

/* Rounded, unless that hides the difference from @other. */
static inline struct size_text beside(uint64_t bytes, uint64_t other)
{
	return strcmp(rounded(bytes).text, rounded(other).text) ? rounded(bytes) : exact(bytes);
}

/* ---------------------------------------------------------------- ledger_admit_sealed.c */

/* Whether the sealed chunks of a migrating volume can be placed, if @target is its target. */
struct ash_error ledger_admit_arrival(struct mdm_service *svc, const Pb__Command *cmd,
				      const Pb__Pool *target);
/* Whether @pool has room for what a change of a pool's or a volume's settings converts. */
struct ash_error ledger_admit_conversion(struct mdm_service *svc, const Pb__Command *cmd,
					 const Pb__Pool *pool);
/* Whether the small servers of a pool, which is @then after @change, can hold their shards. */
struct ash_error ledger_admit_shards(struct mdm_service *svc, const Pb__Pool *then,
				     struct ledger_change change, struct ledger_flow flow);
/* The same for a change of the sealing settings or the layout of any pool. */
struct ash_error ledger_admit_code(struct mdm_service *svc, const Pb__Command *cmd,
				   const Pb__Pool *pool);

#endif
