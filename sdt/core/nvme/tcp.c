// SPDX-License-Identifier: MIT
/* The TCP transport: PDU framing, digests and data transfer. */
#include <sys/param.h>

#include "common/base/crc.h"
#include "sdt/core/nvme/nvme_int.h"

/* Byte offsets in ICReq and ICResp. */
enum { IC_VERSION = 8, IC_ALIGNMENT = 10, IC_DIGESTS = 11, IC_MAX_DATA = 12 };

#define MAX_ALIGNMENT_CODE 31

static void on_common_header(struct sdt_conn *conn);

static uint32_t header_digest_bytes(const struct nvme_queue *q)
{
	return q->header_digest ? NVME_DIGEST_BYTES : 0;
}

static uint32_t data_digest_bytes(const struct nvme_queue *q)
{
	return q->data_digest ? NVME_DIGEST_BYTES : 0;
}

/* ------------------------------------------------------------ sending */

static void put_common_header(uint8_t *pdu, uint8_t type, uint8_t flags, uint8_t header_bytes,
			      uint8_t data_offset, uint32_t bytes)
{
	pdu[NVME_PDU_TYPE] = type;
	pdu[NVME_PDU_FLAGS] = flags;
	pdu[NVME_PDU_HLEN] = header_bytes;
	pdu[NVME_PDU_PDO] = data_offset;
	nvme_put32(pdu + NVME_PDU_PLEN, bytes);
}

/* Return: the length of the header with its digest. */
static uint32_t seal_header(const struct nvme_queue *q, uint8_t *pdu)
{
	if (q->header_digest) {
		pdu[NVME_PDU_FLAGS] |= NVME_F_HDGST;
		nvme_put32(pdu + NVME_SHORT_HEADER_BYTES, ash_crc32c(pdu, NVME_SHORT_HEADER_BYTES));
	}
	return NVME_SHORT_HEADER_BYTES + header_digest_bytes(q);
}

static void put_transfer(uint8_t *pdu, const struct nvme_request *req, uint16_t tag)
{
	memcpy(pdu + NVME_PDU_CID, req->sqe + NVME_SQE_CID, 2);
	nvme_put16(pdu + NVME_PDU_TTAG, tag);
	nvme_put32(pdu + NVME_PDU_OFFSET, 0);
	nvme_put64(pdu + NVME_PDU_LENGTH, req->bytes);
}

static void on_requested(struct sdt_conn *conn, struct sdt_out *out)
{
	out->iov_count = 0;
}

static void request_data(struct nvme_request *req)
{
	struct nvme_queue *q = req->queue;

	put_common_header(req->head, NVME_PDU_R2T, 0, NVME_SHORT_HEADER_BYTES, 0,
			  NVME_SHORT_HEADER_BYTES + header_digest_bytes(q));
	put_transfer(req->head, req, req->tag);
	req->r2t.iov[0] = (struct iovec){req->head, seal_header(q, req->head)};
	req->r2t.iov_count = 1;
	req->r2t.release = on_requested;
	sdt_conn_send(&q->conn, &req->r2t);
}

/* Return: the length of the header with its padding. */
static uint32_t put_data_header(struct nvme_request *req)
{
	const struct nvme_queue *q = req->queue;
	uint32_t sealed = NVME_SHORT_HEADER_BYTES + header_digest_bytes(q);
	uint32_t offset = roundup(sealed, q->data_alignment);
	uint8_t flags = NVME_F_LAST | (q->data_digest ? NVME_F_DDGST : 0) |
			(q->no_flow_control ? NVME_F_SUCCESS : 0);

	put_common_header(req->head, NVME_PDU_C2H_DATA, flags, NVME_SHORT_HEADER_BYTES, offset,
			  offset + req->bytes + data_digest_bytes(q));
	put_transfer(req->head, req, 0);
	seal_header(q, req->head);
	return offset;
}

static uint32_t put_completion(uint8_t *pdu, const struct nvme_request *req, uint16_t status)
{
	const struct nvme_queue *q = req->queue;

	put_common_header(pdu, NVME_PDU_RESPONSE, 0, NVME_SHORT_HEADER_BYTES, 0,
			  NVME_SHORT_HEADER_BYTES + header_digest_bytes(q));
	nvme_put_completion(pdu + NVME_COMMON_HEADER_BYTES, req, status);
	return seal_header(q, pdu);
}

static void on_responded(struct sdt_conn *conn, struct sdt_out *out)
{
	nvme_request_free(ash_container_of(out, struct nvme_request, out));
}

static void respond(struct nvme_request *req, uint16_t status)
{
	struct nvme_queue *q = req->queue;
	struct sdt_out *out = &req->out;
	bool with_data = nvme_returns_data(req, status);
	uint32_t tail_bytes = 0;

	out->iov_count = 0;
	if (with_data) {
		out->iov[out->iov_count++] = (struct iovec){req->head, put_data_header(req)};
		out->iov[out->iov_count++] = (struct iovec){req->data, req->bytes};
		if (q->data_digest)
			nvme_put32(req->tail, ash_crc32c(req->data, req->bytes));
		tail_bytes = data_digest_bytes(q);
	}
	if (!with_data || !q->no_flow_control)
		tail_bytes += put_completion(req->tail + tail_bytes, req, status);
	out->iov[out->iov_count++] = (struct iovec){req->tail, tail_bytes};
	out->release = on_responded;
	sdt_conn_send(&q->conn, out);
}

const struct nvme_transport nvme_tcp_transport = {
	.capsule_data_bytes = NVME_CAPSULE_DATA_BYTES,
	.io_queues = NVME_IO_QUEUES,
	.request_data = request_data,
	.respond = respond,
};

/* @field: the byte offset of the offending field. The common header is quoted. */
static void terminate(struct nvme_queue *q, enum nvme_fatal_error error, uint32_t field,
		      const char *why)
{
	uint8_t pdu[NVME_SHORT_HEADER_BYTES + NVME_COMMON_HEADER_BYTES] = {0};

	put_common_header(pdu, NVME_PDU_C2H_TERMINATE, 0, NVME_SHORT_HEADER_BYTES, 0, sizeof(pdu));
	nvme_put16(pdu + 8, error);
	nvme_put32(pdu + 10, field);
	memcpy(pdu + NVME_SHORT_HEADER_BYTES, q->pdu, NVME_COMMON_HEADER_BYTES);
	sdt_conn_send_copy(&q->conn, pdu, sizeof(pdu));
	sdt_conn_fail(&q->conn, why);
}

/* ------------------------------------------------------------ receiving */

void nvme_tcp_start(struct nvme_queue *q)
{
	sdt_conn_expect(&q->conn, q->pdu, NVME_COMMON_HEADER_BYTES, on_common_header);
}

static void on_payload(struct sdt_conn *conn)
{
	struct nvme_queue *q = nvme_queue_of(conn);
	struct nvme_request *req = q->receiving;

	if (q->data_digest && q->payload_bytes &&
	    nvme_get32(q->digest) != ash_crc32c(q->payload, q->payload_bytes)) {
		sdt_conn_counters(conn)->digest_errors++;
		req->status = NVME_TRANSIENT_TRANSPORT_ERROR;
	}
	nvme_tcp_start(q);
	if (q->pdu[NVME_PDU_TYPE] == NVME_PDU_COMMAND) {
		nvme_request_admit(req);
		return;
	}
	req->received += q->payload_bytes;
	if (req->received == req->bytes)
		nvme_request_execute(req);
}

static void expect_digest(struct sdt_conn *conn)
{
	sdt_conn_expect(conn, nvme_queue_of(conn)->digest, NVME_DIGEST_BYTES, on_payload);
}

static void expect_data(struct sdt_conn *conn)
{
	struct nvme_queue *q = nvme_queue_of(conn);

	sdt_conn_expect(conn, q->payload, q->payload_bytes,
			q->data_digest ? expect_digest : on_payload);
}

static void receive_payload(struct nvme_queue *q, struct nvme_request *req, uint8_t *into)
{
	uint32_t sealed = q->pdu[NVME_PDU_HLEN] + header_digest_bytes(q);

	q->receiving = req;
	q->payload = into;
	if (!q->payload_bytes)
		on_payload(&q->conn);
	else if (q->pdu[NVME_PDU_PDO] > sealed)
		sdt_conn_expect(&q->conn, NULL, q->pdu[NVME_PDU_PDO] - sealed, expect_data);
	else
		expect_data(&q->conn);
}

static void on_command(struct nvme_queue *q)
{
	struct nvme_request *req;

	if (q->payload_bytes >
	    (q->conn.logged_in ? NVME_CAPSULE_DATA_BYTES : NVME_LOGIN_TRANSFER_BYTES)) {
		terminate(q, NVME_FES_LIMIT_EXCEEDED, 0, "too much data in a capsule");
		return;
	}
	req = nvme_request_new(q, q->pdu + NVME_COMMON_HEADER_BYTES, q->payload_bytes);
	if (req)
		receive_payload(q, req, req->buffer);
	else
		terminate(q, NVME_FES_SEQUENCE, 0, "submission queue overrun");
}

static void on_data(struct nvme_queue *q)
{
	uint16_t tag = nvme_get16(q->pdu + NVME_PDU_TTAG);
	struct nvme_request *req = tag < q->allocated ? q->requests[tag] : NULL;

	if (!req || req->state != NVME_REQUEST_RECEIVING || req->r2t.iov_count /* not yet sent */ ||
	    nvme_get16(q->pdu + NVME_PDU_CID) != nvme_get16(req->sqe + NVME_SQE_CID))
		terminate(q, NVME_FES_INVALID_FIELD, NVME_PDU_TTAG, "data that was not requested");
	else if (!q->payload_bytes || nvme_get32(q->pdu + NVME_PDU_LENGTH) != q->payload_bytes)
		terminate(q, NVME_FES_INVALID_FIELD, NVME_PDU_LENGTH, "wrong data length");
	else if (nvme_get32(q->pdu + NVME_PDU_OFFSET) != req->received ||
		 q->payload_bytes > req->bytes - req->received)
		terminate(q, NVME_FES_OUT_OF_RANGE, 0, "data outside the requested range");
	else
		receive_payload(q, req, req->data + req->received);
}

/* Sets q->payload_bytes. Return: false if the PDU's lengths contradict each other. */
static bool measure_payload(struct nvme_queue *q)
{
	uint32_t sealed = q->pdu[NVME_PDU_HLEN] + header_digest_bytes(q);
	uint32_t bytes = nvme_get32(q->pdu + NVME_PDU_PLEN), offset = q->pdu[NVME_PDU_PDO];

	q->payload_bytes = 0;
	if (bytes == sealed)
		return true;
	if (offset < sealed || bytes <= offset + data_digest_bytes(q) ||
	    !(q->pdu[NVME_PDU_FLAGS] & NVME_F_DDGST) != !q->data_digest)
		return false;
	q->payload_bytes = bytes - offset - data_digest_bytes(q);
	return true;
}

static void on_header(struct sdt_conn *conn)
{
	struct nvme_queue *q = nvme_queue_of(conn);
	uint8_t header_bytes = q->pdu[NVME_PDU_HLEN];

	if (q->header_digest &&
	    nvme_get32(q->pdu + header_bytes) != ash_crc32c(q->pdu, header_bytes)) {
		sdt_conn_counters(conn)->digest_errors++;
		terminate(q, NVME_FES_HEADER_DIGEST, nvme_get32(q->pdu + header_bytes),
			  "wrong header digest");
	} else if (!measure_payload(q)) {
		terminate(q, NVME_FES_INVALID_FIELD, NVME_PDU_PLEN, "inconsistent PDU length");
	} else if (q->pdu[NVME_PDU_TYPE] == NVME_PDU_COMMAND) {
		on_command(q);
	} else {
		on_data(q);
	}
}

static void on_initialise(struct sdt_conn *conn)
{
	struct nvme_queue *q = nvme_queue_of(conn);
	uint8_t pdu[NVME_IC_BYTES] = {0};

	if (nvme_get16(q->pdu + IC_VERSION) != 0) {
		terminate(q, NVME_FES_UNSUPPORTED, IC_VERSION, "unsupported PDU format version");
		return;
	}
	if (q->pdu[IC_ALIGNMENT] > MAX_ALIGNMENT_CODE ||
	    nvme_get32(q->pdu + NVME_PDU_PLEN) != NVME_IC_BYTES) {
		terminate(q, NVME_FES_INVALID_FIELD,
			  q->pdu[IC_ALIGNMENT] > MAX_ALIGNMENT_CODE ? IC_ALIGNMENT : NVME_PDU_PLEN,
			  "invalid ICReq");
		return;
	}
	q->initialised = true;
	q->data_alignment = 4 * (q->pdu[IC_ALIGNMENT] + 1);
	q->header_digest = q->pdu[IC_DIGESTS] & NVME_F_HDGST;
	q->data_digest = q->pdu[IC_DIGESTS] & NVME_F_DDGST;
	put_common_header(pdu, NVME_PDU_IC_RESPONSE, 0, sizeof(pdu), 0, sizeof(pdu));
	pdu[IC_DIGESTS] = q->pdu[IC_DIGESTS] & (NVME_F_HDGST | NVME_F_DDGST);
	nvme_put32(pdu + IC_MAX_DATA, NVME_TRANSFER_BYTES);
	sdt_conn_send_copy(conn, pdu, sizeof(pdu));
	nvme_tcp_start(q);
}

static void on_common_header(struct sdt_conn *conn)
{
	static const uint8_t header_bytes[] = {
		[NVME_PDU_IC_REQUEST] = NVME_IC_BYTES,
		[NVME_PDU_COMMAND] = NVME_COMMAND_HEADER_BYTES,
		[NVME_PDU_H2C_DATA] = NVME_SHORT_HEADER_BYTES,
	};
	struct nvme_queue *q = nvme_queue_of(conn);
	uint8_t type = q->pdu[NVME_PDU_TYPE];

	if (type == NVME_PDU_H2C_TERMINATE)
		sdt_conn_fail(conn, "the host reported a fatal transport error");
	else if (type >= sizeof(header_bytes) || !header_bytes[type])
		terminate(q, NVME_FES_INVALID_FIELD, NVME_PDU_TYPE, "unknown PDU type");
	else if (q->initialised == (type == NVME_PDU_IC_REQUEST))
		terminate(q, NVME_FES_SEQUENCE, 0, "ICReq must be the first PDU, and only that");
	else if (q->pdu[NVME_PDU_HLEN] != header_bytes[type])
		terminate(q, NVME_FES_INVALID_FIELD, NVME_PDU_HLEN, "wrong header length");
	else if (!(q->pdu[NVME_PDU_FLAGS] & NVME_F_HDGST) != !q->header_digest)
		terminate(q, NVME_FES_INVALID_FIELD, NVME_PDU_FLAGS, "wrong header digest flag");
	else
		sdt_conn_expect(conn, q->pdu + NVME_COMMON_HEADER_BYTES,
				header_bytes[type] + header_digest_bytes(q) -
					NVME_COMMON_HEADER_BYTES,
				q->initialised ? on_header : on_initialise);
}
