/* SPDX-License-Identifier: MIT */
/* A minimal iSCSI initiator on a node_rig, for the unit tests and the fuzzer. */
#ifndef ASHLAR_TESTS_UNIT_SDT_ISCSI_HOST_H
#define ASHLAR_TESTS_UNIT_SDT_ISCSI_HOST_H

#include "sdt/core/iscsi/iscsi_int.h"
#include "tests/unit/sdt/node_rig.h"

#define HOST_TARGET "iqn.t"
#define HOST_WITH_SECRET 2 /* index of the initiator that needs CHAP */

struct iscsi_host {
	struct node_rig_peer peer;
	uint64_t isid; /* of the next login */
	bool digests;
	uint16_t lun; /* the first two bytes of the field, for commands */
	uint32_t cmd_sn;
	uint32_t transfer_tag, task_tag; /* of the last R2T */
	const uint8_t *data;		 /* of the last reply */
};

extern const char *const iscsi_host_names[NODE_RIG_INITIATORS];

struct node_rig *iscsi_rig_new(uint64_t size_bytes);
/* Sets the data length and CmdSN in @header, and adds padding and digests. */
void iscsi_host_send(struct iscsi_host *h, uint8_t *header, const void *data, uint32_t bytes);
/* Return: the next header, or NULL. Aborts on wrong framing or digests. */
const uint8_t *iscsi_host_reap(struct iscsi_host *h);
/* Reconnects and logs in without security. Return: the login status; -1 without a reply. */
int iscsi_host_login(struct node_rig *rig, struct iscsi_host *h, unsigned initiator, bool digests);
/* @flags: ISCSI_READS or ISCSI_WRITES, and the task attribute. */
void iscsi_host_command(struct iscsi_host *h, uint32_t tag, const uint8_t cdb[16], uint8_t flags,
			uint32_t expected_bytes, const void *data, uint32_t bytes);
/* Answers the last R2T. */
void iscsi_host_data(struct iscsi_host *h, uint32_t offset, const void *data, uint32_t bytes);

#endif
