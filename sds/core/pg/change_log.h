/* SPDX-License-Identifier: MIT */
/*
 * A secondary's record of the replicated changes that other replicas may lack. After a failover the
 * survivors can differ only in logged ranges. The log lives in memory, because a replica that
 * restarts is no longer in sync.
 */
#ifndef ASHLAR_SDS_CORE_PG_CHANGE_LOG_H
#define ASHLAR_SDS_CORE_PG_CHANGE_LOG_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/wire/wire.h"

/* A whole log fits into one reply. */
#define CHANGE_LOG_MAX (ASH_AUX_MAX_BYTES / sizeof(struct ash_wire_change))

struct sds_change {
	uint64_t node, chunk;
	uint64_t gen;	 /* with @number, identifies the change on every replica */
	uint64_t device; /* that has applied it; 0 = none, or the outcome is unknown */
	uint32_t number;
	uint16_t first, blocks; /* no blocks: stands for changes that did not fit into the log */
};

struct sds_change_log {
	struct sds_change *entry;
	uint32_t count, room;
	uint32_t stable;     /* the last watermark, */
	uint64_t stable_gen; /* and the generation that it came with */
	uint64_t term_gen;   /* first generation seen with the current primary */
	bool active;	     /* the PG has, or recently had, more than two replicas */
};

void change_log_add(struct sds_change_log *log, const struct sds_change *change);
/* Forgets the changes that the watermark of a request at generation @gen declares complete. */
void change_log_trim(struct sds_change_log *log, uint64_t gen, uint32_t stable);
/* Frees all entries. */
void change_log_clear(struct sds_change_log *log);
/* Whether the log shows that @device has applied @change. */
bool change_log_has(const struct sds_change_log *log, uint64_t device,
		    const struct sds_change *change);
bool change_log_overflowed(const struct sds_change_log *log);

/* Writes @device's view of the log to @out, of ASH_AUX_MAX_BYTES. Return: the bytes written. */
uint32_t change_log_encode(const struct sds_change_log *log, uint64_t device, uint8_t *out);
/* Appends the entries that @device's SDS has encoded. Return: 0, or -EBADMSG. */
int change_log_decode(struct sds_change_log *log, uint64_t device, const uint8_t *data,
		      uint32_t bytes);

#endif
