/* SPDX-License-Identifier: MIT */
/*
 * The host and the adapters of an NVMe queue over RDMA, for the unit tests and the fuzzer. It
 * asserts the rules of common/port/verbs.h, and moves data only when a work request executes.
 */
#ifndef ASHLAR_TESTS_UNIT_SDT_RDMA_HOST_H
#define ASHLAR_TESTS_UNIT_SDT_RDMA_HOST_H

#include "tests/unit/sdt/nvme_host.h"

#define RDMA_HOST_KEY 0x12345678u
#define RDMA_HOST_ADDRESS 0xffff888000000000ull
#define RDMA_HOST_BYTES (2u << 20)
#define RDMA_HOST_DEPTH 256u

struct rdma_response {
	uint64_t result;
	uint16_t id, status;
	uint32_t invalidated;
};

/**
 * struct rdma_queue - zeroed before its first use.
 * @stalled: the target's work requests do not execute.
 * @pins_left: registrations that succeed.
 * @memory: what RDMA_HOST_KEY covers, at RDMA_HOST_ADDRESS.
 * @last: set by rdma_reap().
 */
struct rdma_queue {
	struct ash_qp qp;
	struct node_rig *rig;
	bool open, down, stalled;
	unsigned pins_left, probes;
	uint16_t rejection, granted_entries;
	uint8_t *memory;
	struct rdma_response last;

	struct iovec regions[ASH_QP_REGIONS];
	unsigned region_count, max_sends, max_receives;
	struct ash_work receives[RDMA_HOST_DEPTH], sends[RDMA_HOST_DEPTH];
	struct rdma_response responses[RDMA_HOST_DEPTH];
	uint64_t receives_posted, receives_used, sends_posted, sends_done, responded, reaped;
};

/* host_rig_new() with an RDMA portal on each node. */
struct node_rig *rdma_rig_new(uint64_t size_bytes);
/* Sends a connection request. With @pins 0 or 1, registering more memory fails. */
void rdma_request(struct node_rig *rig, struct rdma_queue *q, const struct ash_qp_request *request,
		  unsigned pins);
void rdma_open(struct node_rig *rig, struct rdma_queue *q, uint16_t id, uint16_t entries);
/* Disconnects if necessary, and frees the host's memory. */
void rdma_hang_up(struct rdma_queue *q);
/* Runs the rig, and the target's work requests unless the queue is stalled. */
void rdma_run(struct rdma_queue *q);
/* Executes at most one work request, and does not run the rig. */
bool rdma_step(struct rdma_queue *q);
/* Return: false if the target has no receive buffer for it. */
bool rdma_send(struct rdma_queue *q, const void *capsule, uint32_t bytes);
/* Data outside the capsule is at @offset of the host's memory. Return: the capsule's length. */
uint32_t rdma_capsule(uint8_t *capsule, struct host_command cmd, uint32_t offset);
void rdma_submit(struct rdma_queue *q, struct host_command cmd, uint32_t offset);
/* Return: the status of the next response, or HOST_NO_REPLY. */
int rdma_reap(struct rdma_queue *q);
int rdma_execute(struct rdma_queue *q, struct host_command cmd);
/* As host_connect() and host_attach(). */
int rdma_connect(struct rdma_queue *q, const char *subsystem, const char *host, uint16_t queue,
		 uint16_t controller);
int rdma_enable(struct rdma_queue *admin);
uint16_t rdma_attach(struct node_rig *rig, unsigned host, struct rdma_queue *admin,
		     struct rdma_queue *io);

#endif
