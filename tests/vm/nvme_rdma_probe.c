// SPDX-License-Identifier: MIT
/*
 * nvme_rdma_probe IP PORT CASE...: for each case, makes one mistake on a new admin queue of an RDMA
 * portal, and prints the case with what the target did. Linux's host makes none of them.
 */
#include <poll.h>
#include <rdma/rdma_cma.h>
#include <rdma/rdma_verbs.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PATIENCE_MS 10000 /* less than the target's login timeout */

static void check(bool failed, const char *what)
{
	if (!failed)
		return;
	perror(what);
	exit(1);
}

/*
 * Return: the length of a Connect command with the mistake. Its data has a key that is not valid.
 * For "early" it is an Authentication Receive, whose refusal is to invalidate that key.
 */
static size_t put_capsule(uint8_t *capsule, const char *mistake)
{
	bool early = !strcmp(mistake, "early");

	capsule[0] = 0x7f;
	capsule[4] = early ? 6 : 1;
	capsule[33] = 4;
	memset(capsule + 35, 0x11, 4);
	capsule[39] = early ? 0x4f : 0x40;
	return !strcmp(mistake, "short") ? 63 : !strcmp(mistake, "long") ? 8192 : 64;
}

static const char *await_disconnection(struct rdma_cm_id *id)
{
	struct pollfd events = {.fd = id->channel->fd, .events = POLLIN};
	struct rdma_cm_event *event;
	bool disconnected;

	if (poll(&events, 1, PATIENCE_MS) != 1 || rdma_get_cm_event(id->channel, &event))
		return "still connected";
	disconnected = event->event == RDMA_CM_EVENT_DISCONNECTED;
	rdma_ack_cm_event(event);
	return disconnected ? "disconnected" : "another event";
}

static void try(struct rdma_addrinfo *portal, const char *mistake)
{
	static uint8_t capsule[8192];
	struct ibv_qp_init_attr attr = {.cap = {1, 1, 1, 1, 0}, .sq_sig_all = 1};
	uint8_t request[32] = {[0] = !strcmp(mistake, "format"), [4] = 32, [6] = 31};
	struct rdma_conn_param param = {request, sizeof(request), .responder_resources = 1,
					.retry_count = 7, .rnr_retry_count = 7};
	struct rdma_cm_id *id;
	struct ibv_mr *mr;

	check(rdma_create_ep(&id, portal, NULL, &attr), "rdma_create_ep");
	mr = rdma_reg_msgs(id, capsule, sizeof(capsule));
	check(!mr, "rdma_reg_msgs");
	if (rdma_connect(id, &param)) {
		check(!id->event || id->event->param.conn.private_data_len < 4, "rdma_connect");
		printf("%s: rejected with %u\n", mistake,
		       ((const uint8_t *)id->event->param.conn.private_data)[2]);
	} else {
		check(rdma_post_send(id, NULL, capsule, put_capsule(capsule, mistake), mr, 0),
		      "rdma_post_send");
		printf("%s: %s\n", mistake, await_disconnection(id));
	}
	rdma_dereg_mr(mr);
	rdma_destroy_ep(id);
}

int main(int argc, char **argv)
{
	const struct rdma_addrinfo hints = {.ai_flags = RAI_NUMERICHOST,
					    .ai_port_space = RDMA_PS_TCP};
	struct rdma_addrinfo *portal;

	check(argc < 4 || rdma_getaddrinfo(argv[1], argv[2], &hints, &portal), "address");
	for (int i = 3; i < argc; i++)
		try(portal, argv[i]);
	rdma_freeaddrinfo(portal);
	return 0;
}
