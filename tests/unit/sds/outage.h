/* SPDX-License-Identifier: MIT */
/* An outage of both replicas of a pair, and the resync after it. */
#ifndef ASHLAR_TESTS_UNIT_SDS_OUTAGE_H
#define ASHLAR_TESTS_UNIT_SDS_OUTAGE_H

#include "tests/unit/sds/sealed_pair.h"

#define RESYNC_TICKS 20
#define WITNESS_GRACE_MS 30000

void set_witness_device(struct pair *p, Pb__DeviceState state, uint64_t cold_incarnation);
void next_row(struct pair *p);
void outage(struct pair *p, bool primary_is_cold);
void set_return(struct pair *p, enum ash_return_state state);
void resync(struct pair *p);
/* The other replica leaves first, so it is no witness. */
void leave_before_the_primary(struct pair *p);
void expect_reported(const struct pair *p, unsigned first, unsigned blocks);

/* These change one store behind its SDS's back. */
void set_stub(struct side *x, struct sds_stub *stub);
void strip(struct side *x, struct sds_stub *stub);
void discard_sealed(struct side *x, unsigned first, unsigned blocks);
int witness_setup(void **state);

#endif
