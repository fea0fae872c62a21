// SPDX-License-Identifier: MIT
#include "tests/unit/sdt/nvme_host.h"

#include <assert.h>
#include <stdio.h>
#include <sys/param.h>

#include "common/base/crc.h"

const char *const host_names[] = {"nqn.2026-01.test:a", "nqn.2026-01.test:b", "nqn.2026-01.test:c"};

struct node_rig *host_rig_new(uint64_t size_bytes)
{
	struct node_rig *rig = node_rig_new(&sdt_nvme, HOST_SUBSYSTEM, host_names, size_bytes);
	Pb__Initiator *host = &rig->initiators[HOST_WITH_SECRET];

	host->secret = (ProtobufCBinaryData){strlen(HOST_SECRET), (uint8_t *)HOST_SECRET};
	host->target_secret = host->secret;
	node_rig_update(rig);
	return rig;
}

void host_send_pdu(struct host_queue *q, uint8_t *header, const void *data, uint32_t bytes)
{
	uint8_t header_bytes = header[NVME_PDU_HLEN], digest[NVME_DIGEST_BYTES];
	uint32_t sealed = header_bytes + (q->digests & NVME_F_HDGST ? sizeof(digest) : 0);
	uint32_t trailer = bytes && q->digests & NVME_F_DDGST ? sizeof(digest) : 0;

	header[NVME_PDU_FLAGS] = q->digests & (bytes ? 3 : NVME_F_HDGST);
	header[NVME_PDU_PDO] = bytes ? sealed : 0;
	nvme_put32(header + NVME_PDU_PLEN, sealed + bytes + trailer);
	nvme_put32(digest, ash_crc32c(header, header_bytes));
	node_rig_send(&q->peer, header, header_bytes);
	node_rig_send(&q->peer, digest, sealed - header_bytes);
	if (!bytes)
		return;
	node_rig_send(&q->peer, data, bytes);
	nvme_put32(digest, ash_crc32c(data, bytes));
	node_rig_send(&q->peer, digest, trailer);
}

void host_submit(struct host_queue *q, struct host_command cmd)
{
	uint8_t pdu[NVME_COMMAND_HEADER_BYTES] = {NVME_PDU_COMMAND, 0, sizeof(pdu)};
	uint8_t *sqe = pdu + NVME_COMMON_HEADER_BYTES;

	sqe[NVME_SQE_OPCODE] = cmd.opcode;
	sqe[NVME_SQE_FLAGS] = 0x40 | cmd.fuse;
	nvme_put16(sqe + NVME_SQE_CID, cmd.id);
	nvme_put32(sqe + NVME_SQE_NSID, cmd.nsid);
	nvme_put32(sqe + NVME_SQE_SGL_LENGTH, cmd.bytes);
	sqe[NVME_SQE_SGL_TYPE] = cmd.capsule_data ? NVME_SGL_IN_CAPSULE : NVME_SGL_TRANSPORT;
	for (unsigned i = 0; i < 6; i++)
		nvme_put32(sqe + 40 + 4 * i, cmd.dwords[i]);
	host_send_pdu(q, pdu, cmd.capsule_data, cmd.capsule_data ? cmd.bytes : 0);
}

void host_send_data(struct host_queue *q, uint16_t id, uint16_t tag, uint32_t offset,
		    const void *data, uint32_t bytes)
{
	uint8_t pdu[NVME_SHORT_HEADER_BYTES] = {NVME_PDU_H2C_DATA, 0, sizeof(pdu)};

	nvme_put16(pdu + NVME_PDU_CID, id);
	nvme_put16(pdu + NVME_PDU_TTAG, tag);
	nvme_put32(pdu + NVME_PDU_OFFSET, offset);
	nvme_put32(pdu + NVME_PDU_LENGTH, bytes);
	host_send_pdu(q, pdu, data, bytes);
}

static void take_data(struct host_queue *q, const uint8_t *pdu)
{
	uint32_t bytes = nvme_get32(pdu + NVME_PDU_LENGTH);
	const uint8_t *data = pdu + pdu[NVME_PDU_PDO];
	bool digest = pdu[NVME_PDU_FLAGS] & NVME_F_DDGST;

	assert(pdu[NVME_PDU_PDO] + bytes + (digest ? 4 : 0) == nvme_get32(pdu + NVME_PDU_PLEN));
	assert(!digest || nvme_get32(data + bytes) == ash_crc32c(data, bytes));
	memcpy(q->data, data, MIN(bytes, sizeof(q->data)));
}

int host_reap(struct host_queue *q)
{
	const uint8_t *pdu;

	while ((pdu = node_rig_receive(&q->peer, NVME_COMMON_HEADER_BYTES))) {
		const uint8_t *rest = node_rig_receive(&q->peer, nvme_get32(pdu + NVME_PDU_PLEN) -
									 NVME_COMMON_HEADER_BYTES);

		assert(rest);
		assert(!(pdu[NVME_PDU_FLAGS] & NVME_F_HDGST) ||
		       nvme_get32(pdu + pdu[NVME_PDU_HLEN]) == ash_crc32c(pdu, pdu[NVME_PDU_HLEN]));
		if (pdu[NVME_PDU_TYPE] == NVME_PDU_C2H_DATA) {
			take_data(q, pdu);
		} else if (pdu[NVME_PDU_TYPE] == NVME_PDU_R2T) {
			q->tag = nvme_get16(pdu + NVME_PDU_TTAG);
			q->transfer_requests++;
		} else if (pdu[NVME_PDU_TYPE] == NVME_PDU_C2H_TERMINATE) {
			q->fatal_error = nvme_get16(rest);
		} else if (pdu[NVME_PDU_TYPE] == NVME_PDU_RESPONSE) {
			q->result = nvme_get64(rest);
			q->completed = nvme_get16(rest + 12);
			return nvme_get16(rest + 14) >> 1;
		}
	}
	return HOST_NO_REPLY;
}

int host_execute(struct host_queue *q, struct host_command cmd)
{
	host_submit(q, cmd);
	return host_reap(q);
}

void host_open(struct node_rig *rig, struct host_queue *q, uint8_t digests)
{
	uint8_t pdu[NVME_IC_BYTES] = {NVME_PDU_IC_REQUEST, 0, sizeof(pdu), [11] = digests};

	*q = (struct host_queue){.driver = q->driver};
	node_rig_connect(rig, &q->peer);
	host_send_pdu(q, pdu, NULL, 0);
	q->digests = digests;
}

int host_connect(struct host_queue *q, const char *subsystem, const char *host, uint16_t queue,
		 uint16_t controller)
{
	uint8_t data[1024] = {host[strlen(host) - 1], q->driver};

	nvme_put16(data + 16, controller);
	snprintf((char *)data + 256, 256, "%s", subsystem);
	snprintf((char *)data + 512, 256, "%s", host);
	return host_execute(
		q, (struct host_command){.opcode = NVME_FABRICS,
					 .nsid = NVME_CONNECT,
					 .dwords = {queue << 16, NVME_QUEUE_ENTRIES - 1, 5000},
					 .bytes = sizeof(data),
					 .capsule_data = data});
}

int host_enable(struct host_queue *admin)
{
	return host_execute(admin, (struct host_command){.opcode = NVME_FABRICS,
							 .nsid = NVME_PROPERTY_SET,
							 .dwords = {0, 0x14, NVME_CC_ENABLE}});
}

void host_attach(struct node_rig *rig, unsigned host, uint8_t digests, struct host_queue *admin,
		 struct host_queue *io)
{
	uint16_t controller;
	int status;

	host_open(rig, admin, digests);
	status = host_connect(admin, HOST_SUBSYSTEM, host_names[host], 0, UINT16_MAX);
	controller = admin->result;
	status |= host_enable(admin);
	host_open(rig, io, digests);
	status |= host_connect(io, HOST_SUBSYSTEM, host_names[host], 1, controller);
	assert(status == NVME_OK);
}
