/* SPDX-License-Identifier: MIT */
/*
 * A cluster with the MDM's real state machine and the daemon's real decisions. A volume is a few
 * numbers, stored in the layers that the MDM assigns, so a wrong base or layer gives wrong data.
 */
#ifndef ASHLAR_TESTS_UNIT_SDR_SITE_H
#define ASHLAR_TESTS_UNIT_SDR_SITE_H

#include "common/base/htab.h"
#include "mdm/core/state/replication/replication.h"
#include "sdr/core/offer.h"
#include "sdr/core/plan.h"
#include "tests/unit/mdm/cmd.h"

#define SITE_BLOCKS 4
#define SITE_VOLUME_BYTES (1U << 20)
#define OP(name) PB__REPLICATION_OP__REPLICATION_##name

struct image {
	uint64_t block[SITE_BLOCKS];
};

struct site {
	struct cluster c;
	struct site *other;
	uint64_t peer, client, unix_ms, serial;
	Pb__PeerView *view; /* of the other site, from the last poll */
	struct ash_htab blocks;
	/* The daemon dies after so many more commands; 0: never. */
	unsigned commands_left;
	bool dead;
};

/* With an active daemon, and paired with @other, which may be NULL. */
void site_init(struct site *s, struct site *other);
void site_done(struct site *s);
void site_grant_control(struct site *s);
/* The commands return an enum ash_code. */
int site_run(struct site *s, Pb__Command *cmd);
int site_order(struct site *s, Pb__ReplicationOp op, Pb__CmdReplication *c);
int site_daemon_command(struct site *s, Pb__CmdSdr *c);
/* SDR_TAKE, SDR_SAVE or SDR_COMMIT, through all phases of its cut. */
int site_cut(struct site *s, Pb__SdrOp op, uint64_t group, uint64_t point);
/* Commits the group's transfer. @ends: for each volume, where it ends if it is seeding. */
int site_commit(struct site *s, const Pb__ReplicationGroup *g, const uint64_t *ends);
/* The only one, or NULL. */
Pb__ReplicationGroup *site_group(const struct site *s);

uint64_t site_add_volume(struct site *s, const char *name);
/* Maps, writes and unmaps. */
int site_write(struct site *s, uint64_t volume, size_t block, uint64_t value);
struct image site_read(const struct site *s, uint64_t volume);

void site_poll(struct site *s);
/* Carries out the plan's next step. Return: there was one, and it succeeded. */
bool site_step(struct site *s);
/* Both sites poll and step until neither can do anything. */
void site_settle(struct site *s);

#endif
