/* SPDX-License-Identifier: MIT */
/*
 * The shard and network layers of several SDSs with real stores, on the simulated network and
 * disks. The test plays the MDM, the primary's jobs and its judge.
 *
 * Node i has device number i + 1. Node 0 makes the requests, and the last node is a second reactor
 * of its SDS.
 */
#ifndef ASHLAR_TESTS_SIM_SELFTEST_SHARD_RIG_H
#define ASHLAR_TESTS_SIM_SELFTEST_SHARD_RIG_H

#include "sds/core/shard/shard_int.h"
#include "tests/sim/world/disk.h"
#include "tests/sim/world/net.h"
#include "tests/unit/sds/shard_sample.h"

#define SERVERS 7
#define NODES (SERVERS + 1)
#define POOL 1
#define LAYER 2
#define CHUNK 5
#define GEN 1

struct node {
	struct sim_proc *p;
	struct sim_disk *disk;
	struct sds *s;
	struct sds_dev *dev;
	struct ash_timer tick;
};

struct rig {
	struct sim_world w;
	struct sim_fabric fabric;
	struct sim_host host[SERVERS];
	struct node node[NODES];
	/* What rig_publish() sends. A device with number 0 is left out. */
	Pb__Sds sds[SERVERS];
	Pb__Device device[NODES];
	Pb__FaultSet set[SERVERS];
	Pb__Pool pool;
	Pb__Row row;
	bool deleted; /* the layer */
	uint64_t version;
	/* The upcalls. */
	enum ash_shard_verdict verdict;
	unsigned claims, damaged;
	struct shard_claim claim; /* the last */
	/* The request of the functions below. */
	struct shard_request request;
	int status;
	uint8_t data[ASH_CHUNK_BYTES], area[SHARD_AREA_BYTES];
	uint32_t crc[ASH_CHUNK_BLOCKS];
	struct sample *sample;
	struct sds_stub stub;
};

extern struct rig *rig;

int rig_setup(void **state);
int rig_teardown(void **state);
void rig_publish(void);
void rig_step(uint64_t deadline_ns);
#define run_until(condition)                                                                       \
	for (uint64_t deadline_ = rig->w.now + 120 * SIM_S; !(condition);)                         \
	rig_step(deadline_)
void run_for(uint64_t ns);
/* Nothing passes between node 0 and that one. */
void cut_off(unsigned node, bool cut);

/* Replaces rig->sample and rig->stub, whose position i is on node i. */
void encode(enum sample_kind kind, unsigned k, unsigned m);
/* For a shard_*() call on node 0; wait_done() returns its status. */
struct shard_request *request(enum ash_shard_work work);
int wait_done(void);
int put(unsigned positions);
/* encode(), and a put of all shards. */
void seal(enum sample_kind kind, unsigned k, unsigned m);
/* Compares the data if it succeeds. */
int read_blocks(unsigned first, unsigned count);

bool holds(unsigned position);
unsigned shards_held(void);
uint64_t disk_reads(unsigned node);
/* Flips a bit on the medium, in that block of the shard. */
void corrupt(unsigned position, unsigned block);

#endif
