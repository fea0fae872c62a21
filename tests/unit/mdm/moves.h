/* SPDX-License-Identifier: MIT */
/* What data servers do while copies move, and what has to hold meanwhile. */
#ifndef ASHLAR_TESTS_UNIT_MDM_MOVES_H
#define ASHLAR_TESTS_UNIT_MDM_MOVES_H

#include "desk.h"
#include "proto/mgmt/admin.pb-c.h"

#define GROUPS 16

/* The copy that is being built; NULL = none. */
const struct mdm_replica *third(const struct mdm_row *r);
/* What the primaries do: say that the third copy is up to date, or that they have stopped. */
void primaries_work(struct desk *d, unsigned *ret_built);
/* They do so for a while, and every group has two copies in sync all the time. Return: copies that
 * were built. */
unsigned let_work(struct desk *d, unsigned ms);
unsigned copies_on(struct desk *d, uint64_t dev, bool primaries);
/* Every group is on two devices, of so many that are equally large. */
void assert_balanced(struct desk *d, unsigned devices);
/* One more, with one device. */
void add_server(struct desk *d, uint64_t fault_set);
/* Opens a desk with six servers, dealt out to three fault sets in turn, and a volume. */
void desk_fault_sets(struct desk *d, uint64_t ret_fault_set[3]);

/* What is being done in the pool by the status; zeros if nothing of that kind is. */
Pb__Work ask_work(struct desk *d, const char *kind);

#endif
