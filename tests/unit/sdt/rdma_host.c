// SPDX-License-Identifier: MIT
#include "tests/unit/sdt/rdma_host.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>

#include "common/base/clean.h"

static struct rdma_queue *queue_of(struct ash_qp *qp)
{
	return ash_container_of(qp, struct rdma_queue, qp);
}

/* ------------------------------------------------------------ the target's adapter */

static int op_open(struct ash_qp *qp, unsigned sends, unsigned receives)
{
	assert(sends <= RDMA_HOST_DEPTH && receives <= RDMA_HOST_DEPTH);
	queue_of(qp)->max_sends = sends;
	queue_of(qp)->max_receives = receives;
	return 0;
}

static void *op_pin(struct ash_qp *qp, size_t bytes)
{
	struct rdma_queue *q = queue_of(qp);

	assert(q->region_count < ASH_QP_REGIONS);
	if (!q->pins_left)
		return NULL;
	q->pins_left--;
	q->regions[q->region_count] = (struct iovec){ash_xcalloc(1, bytes), bytes};
	return q->regions[q->region_count++].iov_base;
}

static int op_accept(struct ash_qp *qp, const void *data, uint8_t bytes)
{
	assert(bytes == 32 && queue_of(qp)->receives_posted);
	queue_of(qp)->granted_entries = nvme_get16((const uint8_t *)data + 2);
	return 0;
}

static void op_reject(struct ash_qp *qp, const void *data, uint8_t bytes)
{
	assert(bytes == 4);
	queue_of(qp)->rejection = nvme_get16((const uint8_t *)data + 2);
}

static bool is_pinned(const struct rdma_queue *q, const struct ash_work *work)
{
	for (unsigned i = 0; i < q->region_count; i++) {
		uintptr_t offset = (uintptr_t)work->local - (uintptr_t)q->regions[i].iov_base;

		if (offset < q->regions[i].iov_len && work->bytes <= q->regions[i].iov_len - offset)
			return true;
	}
	return !work->bytes;
}

static int op_receive(struct ash_qp *qp, const struct ash_work *work, unsigned count)
{
	struct rdma_queue *q = queue_of(qp);

	assert(q->open && count && count <= ASH_QP_BATCH);
	for (unsigned i = 0; i < count; i++) {
		assert(work[i].verb == ASH_VERB_RECEIVE && is_pinned(q, &work[i]));
		q->receives[q->receives_posted++ % RDMA_HOST_DEPTH] = work[i];
	}
	assert(q->receives_posted - q->receives_used <= q->max_receives);
	return 0;
}

static int op_send(struct ash_qp *qp, const struct ash_work *work, unsigned count)
{
	struct rdma_queue *q = queue_of(qp);

	assert(q->open && count && count <= ASH_QP_BATCH && work[count - 1].signaled);
	for (unsigned i = 0; i < count; i++) {
		assert(work[i].verb != ASH_VERB_RECEIVE && is_pinned(q, &work[i]));
		q->sends[q->sends_posted++ % RDMA_HOST_DEPTH] = work[i];
	}
	assert(q->sends_posted - q->sends_done <= q->max_sends);
	return 0;
}

static void op_close(struct ash_qp *qp)
{
	struct rdma_queue *q = queue_of(qp);

	assert(q->open);
	q->open = false;
	while (q->region_count)
		free(q->regions[--q->region_count].iov_base);
}

/* ------------------------------------------------------------ the fabric */

/* The flushed receives come first, as they can with a real adapter. */
static void fail(struct rdma_queue *q, int error, const char *why)
{
	q->down = true;
	q->qp.events->on_down(&q->qp, -ECONNRESET, NULL);
	if (why)
		q->qp.events->on_down(&q->qp, error, why);
}

static void transfer(struct rdma_queue *q, const struct ash_work *work)
{
	uint64_t offset = work->remote - RDMA_HOST_ADDRESS;

	if (!work->bytes)
		q->probes++;
	else if (work->key != RDMA_HOST_KEY || offset > RDMA_HOST_BYTES - work->bytes)
		fail(q, -EACCES, "wrong key");
	else if (work->verb == ASH_VERB_READ)
		memcpy(work->local, q->memory + offset, work->bytes);
	else
		memcpy(q->memory + offset, work->local, work->bytes);
}

static void take_response(struct rdma_queue *q, const struct ash_work *work)
{
	const uint8_t *cqe = work->local;

	assert(work->bytes == NVME_CQE_BYTES);
	assert(q->responded - q->reaped < RDMA_HOST_DEPTH);
	q->responses[q->responded++ % RDMA_HOST_DEPTH] = (struct rdma_response){
		nvme_get64(cqe), nvme_get16(cqe + 12), nvme_get16(cqe + 14) >> 1,
		work->verb == ASH_VERB_SEND_INVALIDATE ? work->key : 0};
}

bool rdma_step(struct rdma_queue *q)
{
	const struct ash_work *work = &q->sends[q->sends_done % RDMA_HOST_DEPTH];

	if (!q->open || q->down || q->sends_done == q->sends_posted)
		return false;
	q->sends_done++;
	if (work->verb == ASH_VERB_READ || work->verb == ASH_VERB_WRITE)
		transfer(q, work);
	else
		take_response(q, work);
	if (!q->down && work->signaled)
		q->qp.events->on_completed(&q->qp, work->id);
	return true;
}

void rdma_run(struct rdma_queue *q)
{
	do
		node_rig_run(q->rig);
	while (!q->stalled && rdma_step(q));
}

bool rdma_send(struct rdma_queue *q, const void *capsule, uint32_t bytes)
{
	const struct ash_work *work = &q->receives[q->receives_used % RDMA_HOST_DEPTH];

	if (!q->open || q->down || q->receives_used == q->receives_posted)
		return false;
	q->receives_used++;
	if (bytes > work->bytes) {
		fail(q, -EBADMSG, "too large");
	} else {
		memcpy(work->local, capsule, bytes);
		q->qp.events->on_received(&q->qp, work->id, bytes);
	}
	rdma_run(q);
	return true;
}

/* ------------------------------------------------------------ the host */

struct node_rig *rdma_rig_new(uint64_t size_bytes)
{
	struct node_rig *rig = host_rig_new(size_bytes);

	for (unsigned i = 0; i < 2; i++) {
		rig->nodes[i].rdma_portals = &rig->portal_list[i];
		rig->nodes[i].n_rdma_portals = 1;
	}
	rig->node.pinned_bytes_max = rig->node.pinned_host_bytes_max = UINT64_MAX;
	node_rig_update(rig);
	return rig;
}

void rdma_request(struct node_rig *rig, struct rdma_queue *q, const struct ash_qp_request *request,
		  unsigned pins)
{
	static const struct ash_qp_ops ops = {op_open,	  op_pin,  op_accept, op_reject,
					      op_receive, op_send, op_close};
	const struct sdt_conn_address address = {0, "192.0.2.1", "192.0.2.9", NODE_RIG_PORT,
						 ASH_PORTAL_RDMA};

	rdma_hang_up(q);
	*q = (struct rdma_queue){.qp.ops = &ops,
				 .rig = rig,
				 .open = true,
				 .pins_left = pins,
				 .memory = ash_xcalloc(1, RDMA_HOST_BYTES)};
	sdt_nvme_rdma_accept(&rig->node, &address, &q->qp, request);
	node_rig_run(rig);
}

void rdma_open(struct node_rig *rig, struct rdma_queue *q, uint16_t id, uint16_t entries)
{
	uint8_t data[56] = {0}; /* RDMA CM pads it */

	nvme_put16(data + 2, id);
	nvme_put16(data + 4, entries);
	nvme_put16(data + 6, entries - 1);
	rdma_request(rig, q, &(struct ash_qp_request){data, sizeof(data), 16}, ASH_QP_REGIONS);
}

void rdma_hang_up(struct rdma_queue *q)
{
	if (q->open) {
		fail(q, -ECONNRESET, NULL);
		node_rig_run(q->rig);
	}
	assert(!q->open);
	free(q->memory);
	q->memory = NULL;
}

uint32_t rdma_capsule(uint8_t *capsule, struct host_command cmd, uint32_t offset)
{
	memset(capsule, 0, NVME_SQE_BYTES);
	capsule[NVME_SQE_OPCODE] = cmd.opcode;
	capsule[NVME_SQE_FLAGS] = 0x40 | cmd.fuse;
	nvme_put16(capsule + NVME_SQE_CID, cmd.id);
	nvme_put32(capsule + NVME_SQE_NSID, cmd.nsid);
	nvme_put32(capsule + NVME_SQE_SGL_LENGTH, cmd.bytes);
	for (unsigned i = 0; i < 6; i++)
		nvme_put32(capsule + 40 + 4 * i, cmd.dwords[i]);
	if (cmd.capsule_data) {
		capsule[NVME_SQE_SGL_TYPE] = NVME_SGL_IN_CAPSULE;
		memcpy(capsule + NVME_SQE_BYTES, cmd.capsule_data, cmd.bytes);
		return NVME_SQE_BYTES + cmd.bytes;
	}
	capsule[NVME_SQE_SGL_TYPE] = cmd.bytes ? NVME_SGL_KEYED_INVALIDATE : NVME_SGL_KEYED;
	nvme_put64(capsule + NVME_SQE_SGL_ADDRESS, RDMA_HOST_ADDRESS + offset);
	nvme_put32(capsule + NVME_SQE_SGL_KEY, RDMA_HOST_KEY);
	return NVME_SQE_BYTES;
}

void rdma_submit(struct rdma_queue *q, struct host_command cmd, uint32_t offset)
{
	uint8_t capsule[NVME_SQE_BYTES + NVME_CAPSULE_DATA_BYTES];
	bool sent = rdma_send(q, capsule, rdma_capsule(capsule, cmd, offset));

	assert(sent);
}

int rdma_reap(struct rdma_queue *q)
{
	rdma_run(q);
	if (q->reaped == q->responded)
		return HOST_NO_REPLY;
	q->last = q->responses[q->reaped++ % RDMA_HOST_DEPTH];
	return q->last.status;
}

int rdma_execute(struct rdma_queue *q, struct host_command cmd)
{
	rdma_submit(q, cmd, 0);
	return rdma_reap(q);
}

int rdma_connect(struct rdma_queue *q, const char *subsystem, const char *host, uint16_t queue,
		 uint16_t controller)
{
	memset(q->memory, 0, 1024);
	q->memory[0] = host[strlen(host) - 1];
	nvme_put16(q->memory + 16, controller);
	snprintf((char *)q->memory + 256, 256, "%s", subsystem);
	snprintf((char *)q->memory + 512, 256, "%s", host);
	return rdma_execute(q,
			    (struct host_command){.opcode = NVME_FABRICS,
						  .nsid = NVME_CONNECT,
						  .dwords = {queue << 16, q->granted_entries - 1},
						  .bytes = 1024,
						  .capsule_data = queue ? q->memory : NULL});
}

int rdma_enable(struct rdma_queue *admin)
{
	return rdma_execute(admin, (struct host_command){.opcode = NVME_FABRICS,
							 .nsid = NVME_PROPERTY_SET,
							 .dwords = {0, 0x14, NVME_CC_ENABLE}});
}

uint16_t rdma_attach(struct node_rig *rig, unsigned host, struct rdma_queue *admin,
		     struct rdma_queue *io)
{
	uint16_t controller;
	int status;

	rdma_open(rig, admin, 0, 32);
	status = rdma_connect(admin, HOST_SUBSYSTEM, host_names[host], 0, UINT16_MAX);
	controller = admin->last.result;
	status |= rdma_enable(admin);
	rdma_open(rig, io, 1, NVME_QUEUE_ENTRIES);
	status |= rdma_connect(io, HOST_SUBSYSTEM, host_names[host], 1, controller);
	assert(status == NVME_OK);
	return controller;
}
