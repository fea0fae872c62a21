/* SPDX-License-Identifier: MIT */
/* A primary that seals 4+2 onto seven servers, with a real store and map but no peers. */
#ifndef ASHLAR_TESTS_UNIT_SDS_SEAL_RIG_H
#define ASHLAR_TESTS_UNIT_SDS_SEAL_RIG_H

#include "sds/core/seal/seal_int.h"
#include "tests/unit/sds/side.h"

#define SERVERS 7U /* SDS and device number i + 1 is device MINE + i */
#define SEAL 77U
#define AFTER_S 60U

struct rig {
	struct side *x;
	Pb__System system;
	Pb__Pool pool;
	Pb__Sealing sealing;
	Pb__Volume volume;
	Pb__Sds sds[SERVERS];
	Pb__Device device[SERVERS];
	uint64_t version, holders;
	uint8_t uuid[16];
	Pb__DeviceStats stats;
};

void publish(struct rig *r);
void run(struct rig *r, unsigned seconds);
const Pb__SealReport *report(struct rig *r);
const Pb__SealUse *use(struct rig *r);
int set_up(void **state);
int tear_down(void **state);
void submit(struct rig *r, struct sds_store_op op);
void write_chunk(struct rig *r, uint64_t chunk);
void add_stub(struct rig *r, uint64_t chunk, unsigned without);
const struct seal_candidate *next(struct rig *r, enum seal_kind kind);
struct seal_job *start_seal_job(struct rig *r);

#endif
