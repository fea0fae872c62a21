// SPDX-License-Identifier: MIT
/*
 * The RDMA transport of the NVMe target. The input is a script over four queues: connection
 * requests, capsules with damaged fields, single steps of the adapter, and changes of ownership and
 * time. rdma_host.c checks every work request.
 */
#include <sys/param.h>

#include "tests/fuzz/fuzz.h"
#include "tests/unit/sdt/rdma_host.h"

#define VOLUME_BYTES (512u << 10)
#define QUEUES 4u
#define MAX_STEPS 400u

static const uint8_t *at, *end;
static struct node_rig *rig;
static struct rdma_queue queues[QUEUES];

static uint8_t next(void)
{
	return at < end ? *at++ : 0;
}

static void send_capsule(struct rdma_queue *q, bool damaged)
{
	static const uint8_t opcodes[] = {NVME_READ, NVME_WRITE, NVME_COMPARE, NVME_ASYNC_EVENT};
	static uint8_t capsule[NVME_SQE_BYTES + 2 * NVME_RDMA_CAPSULE_DATA_BYTES];
	uint8_t flags = next();
	uint32_t sectors = flags & 4 ? next() * 4 + 1 : next() % 9 + 1, bytes;
	struct host_command cmd = {.opcode = opcodes[flags & 3], .nsid = 1, .bytes = sectors * 512};

	cmd.dwords[2] = sectors - 1;
	cmd.fuse = flags >= 0xc0 ? flags >> 4 & NVME_FUSE_MASK : 0;
	cmd.capsule_data = (flags & 12) == 8 ? q->memory : NULL;
	bytes = rdma_capsule(capsule, cmd, 0);
	if (damaged) {
		uint8_t position = next();

		capsule[position % NVME_SQE_BYTES] = next();
		bytes -= position >= 0xf0;
	}
	rdma_send(q, capsule, bytes);
}

static void request(struct rdma_queue *q)
{
	uint8_t data[32] = {0}, id = next() % (NVME_RDMA_IO_QUEUES + 2);

	data[2] = id;
	data[4] = data[6] = next();
	rdma_request(rig, q, &(struct ash_qp_request){data, sizeof(data), 1}, next() % 8);
	if (q->open && id)
		rdma_connect(q, HOST_SUBSYSTEM, host_names[0], id, 1 << 10 | next());
}

static void disturb(struct rdma_queue *q)
{
	uint8_t choice = next();
	bool on = choice & 8;

	if (choice % 8 < 2)
		q->stalled = on;
	else if (choice % 8 == 2)
		rig->lu->data.hold = on;
	else if (choice % 8 == 3)
		sdt_target_hold(node_rig_target(rig), on);
	else if (choice % 8 == 4)
		node_rig_advance(rig, on ? 12000 : SDT_TICK_MS);
	else if (choice % 8 == 5 && !rig->lu->data.hold)
		node_rig_serve(rig, on);
	else if (choice % 8 == 6 && on)
		request(q);
	else if (choice % 8 == 7 && !node_rig_target(rig)->held)
		rdma_attach(rig, on, &queues[on ? 2 : 0], &queues[on ? 3 : 1]);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	at = data;
	end = data + size;
	rig = rdma_rig_new(VOLUME_BYTES);
	rdma_attach(rig, 0, &queues[0], &queues[1]);
	rdma_attach(rig, 1, &queues[2], &queues[3]);
	for (unsigned steps = 0; at < end && steps < MAX_STEPS; steps++) {
		uint8_t choice = next(), kind = choice / QUEUES % 8;
		struct rdma_queue *q = &queues[choice % QUEUES];

		if (kind < 5)
			send_capsule(q, kind == 4);
		else if (kind < 7)
			rdma_step(q);
		else
			disturb(q);
		for (q = queues; q < queues + QUEUES; q++)
			while (rdma_reap(q) != HOST_NO_REPLY)
				continue;
	}
	for (unsigned i = 0; i < QUEUES; i++)
		rdma_hang_up(&queues[i]);
	FUZZ_CHECK(!rig->node.counters[sdt_nvme.id].rdma_pinned_bytes);
	node_rig_free(rig);
	return 0;
}
