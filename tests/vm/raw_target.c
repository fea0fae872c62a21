// SPDX-License-Identifier: MIT
/*
 * Blocking verbs for one passive RDMA connection at a time. inside/kmod_rdma_wire.py loads this
 * library to play a faulty SDS. Functions return a negative number on failure.
 */
#include <rdma/rdma_verbs.h>
#include <string.h>

#define EXPORT __attribute__((visibility("default")))
#define BUFFERS 16
#define BUFFER_BYTES 32768

EXPORT int target_listen(const char *address, const char *port);
/* Ends the current connection and waits for the next. */
EXPORT int target_accept(const void *private_data, uint8_t bytes);
/* Return: the length of the next SEND. A connection takes at most BUFFERS of them. */
EXPORT int target_receive(void *to);
/* Posts one work request and waits for its completion. */
EXPORT int target_post(int opcode, const void *data, uint32_t bytes, uint64_t address,
		       uint32_t key);

static struct rdma_cm_id *listener, *connection;
static struct ibv_mr *region;
static char memory[BUFFERS + 1][BUFFER_BYTES];
static unsigned int received;

int target_listen(const char *address, const char *port)
{
	struct rdma_addrinfo *info, hints = {.ai_flags = RAI_PASSIVE, .ai_port_space = RDMA_PS_TCP};
	struct ibv_qp_init_attr attr = {
		.cap = {.max_send_wr = 1,
			.max_recv_wr = BUFFERS,
			.max_send_sge = 1,
			.max_recv_sge = 1},
		.sq_sig_all = 1,
	};
	int err;

	if (rdma_getaddrinfo(address, port, &hints, &info))
		return -1;
	err = rdma_create_ep(&listener, info, NULL, &attr);
	rdma_freeaddrinfo(info);
	return err ? err : rdma_listen(listener, 1);
}

int target_accept(const void *private_data, uint8_t bytes)
{
	struct rdma_conn_param param = {
		.private_data = private_data, .private_data_len = bytes, .initiator_depth = 1};

	if (connection)
		rdma_destroy_ep(connection);
	connection = NULL;
	received = 0;
	if (rdma_get_request(listener, &connection))
		return -1;
	if (!region)
		region = rdma_reg_msgs(connection, memory, sizeof(memory));
	for (int i = 0; i < BUFFERS; i++)
		if (!region || rdma_post_recv(connection, NULL, memory[i], BUFFER_BYTES, region))
			return -1;
	return rdma_accept(connection, &param);
}

int target_receive(void *to)
{
	struct ibv_wc wc;

	if (rdma_get_recv_comp(connection, &wc) != 1 || wc.status != IBV_WC_SUCCESS)
		return -1;
	memcpy(to, memory[received++], wc.byte_len);
	return (int)wc.byte_len;
}

int target_post(int opcode, const void *data, uint32_t bytes, uint64_t address, uint32_t key)
{
	struct ibv_sge sge = {(uintptr_t)memory[BUFFERS], bytes, region->lkey};
	struct ibv_send_wr wr = {
		.sg_list = &sge,
		.num_sge = 1,
		.opcode = opcode,
		.invalidate_rkey = key,
		.wr.rdma = {.remote_addr = address, .rkey = key},
	};
	struct ibv_send_wr *bad;
	struct ibv_wc wc;

	memcpy(memory[BUFFERS], data, bytes);
	if (ibv_post_send(connection->qp, &wr, &bad) || rdma_get_send_comp(connection, &wc) != 1)
		return -1;
	return -(int)wc.status;
}
