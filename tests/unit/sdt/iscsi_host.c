// SPDX-License-Identifier: MIT
#include "tests/unit/sdt/iscsi_host.h"

#include <assert.h>
#include <stdio.h>

const char *const iscsi_host_names[NODE_RIG_INITIATORS] = {"iqn.a", "iqn.b", "iqn.c"};

struct node_rig *iscsi_rig_new(uint64_t size_bytes)
{
	static uint8_t secret[] = "host-secret-0123";
	struct node_rig *rig = node_rig_new(&sdt_iscsi, HOST_TARGET, iscsi_host_names, size_bytes);

	rig->initiators[HOST_WITH_SECRET].secret = (ProtobufCBinaryData){16, secret};
	node_rig_update(rig);
	return rig;
}

static void send_segment(struct iscsi_host *h, const uint8_t *data, uint32_t bytes)
{
	static uint8_t padded[ISCSI_SEGMENT_BYTES + 8];

	assert(bytes <= ISCSI_SEGMENT_BYTES);
	memcpy(padded, data, bytes);
	memset(padded + bytes, 0, 3);
	bytes = iscsi_padded(bytes);
	iscsi_put_digest(padded + bytes, padded, bytes);
	node_rig_send(&h->peer, padded, bytes + (h->digests ? ISCSI_DIGEST_BYTES : 0));
}

void iscsi_host_send(struct iscsi_host *h, uint8_t *header, const void *data, uint32_t bytes)
{
	be_put(header + AT_DATA_LENGTH, 3, bytes);
	be_put(header + AT_CMD_SN, 4, h->cmd_sn);
	h->cmd_sn += !(header[0] & ISCSI_IMMEDIATE) && header[0] != ISCSI_DATA_OUT;
	send_segment(h, header, ISCSI_HEADER_BYTES);
	if (bytes)
		send_segment(h, data, bytes);
}

static const uint8_t *receive_segment(struct iscsi_host *h, uint32_t bytes)
{
	const uint8_t *data = node_rig_receive(&h->peer, bytes + (h->digests ? 4 : 0));
	uint8_t digest[ISCSI_DIGEST_BYTES];

	if (data && h->digests) {
		iscsi_put_digest(digest, data, bytes);
		assert(memcmp(digest, data + bytes, sizeof(digest)) == 0);
	}
	return data;
}

const uint8_t *iscsi_host_reap(struct iscsi_host *h)
{
	const uint8_t *header = receive_segment(h, ISCSI_HEADER_BYTES);
	uint32_t bytes = header ? (uint32_t)be_get(header + AT_DATA_LENGTH, 3) : 0;

	h->data = bytes ? receive_segment(h, iscsi_padded(bytes)) : NULL;
	assert(!bytes || h->data);
	if (header && header[0] == ISCSI_R2T) {
		h->task_tag = be_get32(header + AT_TASK_TAG);
		h->transfer_tag = be_get32(header + AT_TRANSFER_TAG);
	}
	return header;
}

int iscsi_host_login(struct node_rig *rig, struct iscsi_host *h, unsigned initiator, bool digests)
{
	uint8_t header[ISCSI_HEADER_BYTES] = {ISCSI_LOGIN | ISCSI_IMMEDIATE, 0x87};
	const char *digest = digests ? "CRC32C" : "None";
	const uint8_t *reply;
	char text[200];
	int bytes = snprintf(text, sizeof(text),
			     "InitiatorName=%s%cTargetName=%s%cHeaderDigest=%s%cDataDigest=%s",
			     iscsi_host_names[initiator], 0, HOST_TARGET, 0, digest, 0, digest);

	node_rig_hang_up(&h->peer);
	*h = (struct iscsi_host){.isid = h->isid};
	be_put(header + AT_ISID, 6, h->isid);
	node_rig_connect(rig, &h->peer);
	iscsi_host_send(h, header, text, (uint32_t)bytes + 1);
	reply = iscsi_host_reap(h);
	h->digests = digests && reply && !reply[AT_LOGIN_STATUS];
	return reply ? (int)be_get(reply + AT_LOGIN_STATUS, 2) : -1;
}

void iscsi_host_command(struct iscsi_host *h, uint32_t tag, const uint8_t cdb[16], uint8_t flags,
			uint32_t expected_bytes, const void *data, uint32_t bytes)
{
	uint8_t header[ISCSI_HEADER_BYTES] = {ISCSI_COMMAND, ISCSI_FINAL | flags};

	be_put(header + AT_LUN, 2, h->lun);
	be_put(header + AT_TASK_TAG, 4, tag);
	be_put(header + AT_EXPECTED_LENGTH, 4, expected_bytes);
	memcpy(header + AT_CDB, cdb, 16);
	iscsi_host_send(h, header, data, bytes);
}

void iscsi_host_data(struct iscsi_host *h, uint32_t offset, const void *data, uint32_t bytes)
{
	uint8_t header[ISCSI_HEADER_BYTES] = {ISCSI_DATA_OUT};

	be_put(header + AT_TASK_TAG, 4, h->task_tag);
	be_put(header + AT_TRANSFER_TAG, 4, h->transfer_tag);
	be_put(header + AT_OFFSET, 4, offset);
	iscsi_host_send(h, header, data, bytes);
}
