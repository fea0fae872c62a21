/* SPDX-License-Identifier: MIT */
/* The host side of an NVMe/TCP queue over a node_rig, for the unit tests and the fuzzer. */
#ifndef ASHLAR_TESTS_UNIT_SDT_NVME_HOST_H
#define ASHLAR_TESTS_UNIT_SDT_NVME_HOST_H

#include "sdt/core/nvme/nvme_int.h"
#include "tests/unit/sdt/node_rig.h"

#define HOST_SUBSYSTEM "nqn.2026-01.test:volume"
#define HOST_WITH_SECRET 2 /* the index of the host that must authenticate */
#define HOST_SECRET "DHHC-1:00:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh+KfiaR:"
#define HOST_NO_REPLY (-1)

extern const char *const host_names[NODE_RIG_INITIATORS];

struct host_queue {
	struct node_rig_peer peer;
	uint8_t digests; /* NVME_F_HDGST and NVME_F_DDGST */
	uint8_t driver;	 /* varies the host identifier; outlasts host_open() */
	/* From the last PDUs of each kind. */
	uint64_t result;
	uint16_t completed, tag, fatal_error;
	uint8_t data[8192];
	unsigned transfer_requests;
};

struct host_command {
	uint8_t opcode, fuse;
	uint16_t id;
	uint32_t nsid;	    /* or the Fabrics command type */
	uint32_t dwords[6]; /* 10 to 15 */
	uint32_t bytes;
	const void *capsule_data;
};

struct node_rig *host_rig_new(uint64_t size_bytes);
/* Adds the digests, and sets the lengths and digest flags in @header. */
void host_send_pdu(struct host_queue *q, uint8_t *header, const void *data, uint32_t bytes);
void host_submit(struct host_queue *q, struct host_command cmd);
void host_send_data(struct host_queue *q, uint16_t id, uint16_t tag, uint32_t offset,
		    const void *data, uint32_t bytes);
/* Reads PDUs up to the next completion. Return: its status, or HOST_NO_REPLY. */
int host_reap(struct host_queue *q);
int host_execute(struct host_queue *q, struct host_command cmd);

void host_open(struct node_rig *rig, struct host_queue *q, uint8_t digests);
/* @controller is 0xffff for an admin queue. The host identifier derives from @host. */
int host_connect(struct host_queue *q, const char *subsystem, const char *host, uint16_t queue,
		 uint16_t controller);
int host_enable(struct host_queue *admin);
/* Connects an enabled controller with one I/O queue and a keep-alive timeout of 5 s. */
void host_attach(struct node_rig *rig, unsigned host, uint8_t digests, struct host_queue *admin,
		 struct host_queue *io);

#endif
