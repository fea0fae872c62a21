/* SPDX-License-Identifier: MIT */
/*
 * The arithmetic of read leases between two SDSs, free of I/O; lease.c says how it works. Zeroed
 * memory is a lease that was never granted. Times are of the own clock.
 */
#ifndef ASHLAR_SDS_CORE_LEASE_H
#define ASHLAR_SDS_CORE_LEASE_H

#include <stdbool.h>
#include <stdint.h>

struct sds_lease {
	/* holder */
	uint64_t valid_ns;   /* reads may be answered before this, own clock */
	uint64_t asked_ns;   /* when the last one that counts was asked for */
	uint64_t pending_ns; /* end of a grant that is not countable yet */
	uint64_t pending_asked_ns;
	uint64_t pending_version;
	/* granter */
	uint64_t granted_ns; /* end of what was granted, own clock, with the margin for drift */
};

void lease_granted(struct sds_lease *l, uint64_t asked_ns, uint64_t duration_ns,
		   uint64_t granter_version, uint64_t own_version);
void lease_recount(struct sds_lease *l, uint64_t own_version);
bool lease_holds(const struct sds_lease *l, uint64_t now);
/* One has been granted that was asked for after @since. */
bool lease_confirms(const struct sds_lease *l, uint64_t since);
void lease_book(struct sds_lease *l, uint64_t now, uint64_t duration_ns);

#endif
