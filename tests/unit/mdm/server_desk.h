/* SPDX-License-Identifier: MIT */
/* Servers host1, host2, ..., each with an SDS and a fault set. The first three also run an MDM. */
#ifndef ASHLAR_TESTS_UNIT_MDM_SERVER_DESK_H
#define ASHLAR_TESTS_UNIT_MDM_SERVER_DESK_H

#include "mdm/core/control/agents/servers.h"
#include "mdm/core/state/agents/operations.h"
#include "moves.h"

#define HOSTS 8
#define MDMS 3

enum leader_change { NO_CHANGE, BEFORE_COMMIT, AFTER_COMMIT };

/**
 * struct rack
 * @mdm_down: by host. An MDM that is not a member waits at every host whose SDS has connected.
 * @change: the leader changes when the log gets command number @change_at of an operation.
 * @bad_path: the SDSs cannot format that disk. They format the others unless @slow_disks.
 */
struct rack {
	struct desk d;
	struct desk_client *cli, *targets[HOSTS];
	uint64_t set[HOSTS];
	bool mdm_down[HOSTS];
	enum leader_change change;
	unsigned change_at, commands, changes;
	const char *bad_path;
	bool slow_disks;
	int64_t wall_offset_ms;
	void (*each_step)(void);
};

extern struct rack rack;

/* With a volume and two replicas. */
void rack_open(unsigned hosts);
void rack_close(void);
/* Starts the SDS of the next host, which has not been added. */
void rack_start_new_host(void);
/* Starts sdtN on @host. Return: its SDC, which is not a target node yet. */
uint64_t rack_start_target(unsigned host);
/* Sets what the session has reported; @host counts from 0. */
void rack_report(struct desk_client *c, unsigned host);
/* The leader becomes the MDM of @host, whose id it must already have. */
void rack_report_mdm(unsigned host);
/* These two edit the state directly. The first returns the credential's key in @key. */
void rack_enrol(uint8_t key[ASH_KEY_BYTES], enum ash_identity_kind kind, unsigned host,
		const char *name);
void rack_add_agent(unsigned host);
void rack_kill(unsigned host);
void rack_change_leader(void);
/* SDSs format their new disks, and build replicas. */
void rack_pass(unsigned ms);

/* Waits for the answer, and returns its code. */
int rack_ask(Pb__Command__CCase c_case, void *body);
int rack_ask_server(Pb__ServerOp op, const char *name, uint32_t hold_s);
/* From a fresh status; NULL if there is none. Valid until the next request. */
const Pb__Server *rack_server(const char *name);
unsigned rack_events(const char *code);

#endif
