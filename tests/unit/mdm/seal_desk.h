/* SPDX-License-Identifier: MIT */
/* A desk whose SDSs send seal reports. */
#ifndef ASHLAR_TESTS_UNIT_MDM_SEAL_DESK_H
#define ASHLAR_TESTS_UNIT_MDM_SEAL_DESK_H

#include "common/map/charge.h"
#include "moves.h"
#include "proto/mgmt/admin.pb-c.h"

#define SEAL_SERVERS 8
#define SEAL_TABLES 4

/* What the devices report of the first volume. Tests change it, then call seal_pass(). */
struct seal_facts {
	Pb__SealUse use;		    /* every primary's; its table is filled in */
	uint64_t by_margin[3];		    /* of @use */
	uint64_t named[SEAL_SERVERS + 1];   /* by device number */
	unsigned of_lost;		    /* bit by server: it holds shards of lost chunks */
	uint64_t held[SEAL_SERVERS];	    /* shards, by server */
	uint64_t used_bytes, shard_bytes;   /* of every device */
	uint64_t fewer_bytes[SEAL_SERVERS]; /* of both sizes, by server */
	uint64_t device_bytes;		    /* used and free together; 0 = 1 GiB */
	unsigned per_server, per_unit;
	uint64_t rechecked;
	unsigned stale; /* bit by server: its report keeps its as_of */
	/* Without accounts, the SDSs report like those before 0.6.0. */
	bool accounts;
	struct ash_usage pg; /* of each of the volume's PGs */
	unsigned late;	     /* bit by server: it reports no accounts, and confirms no barrier */
};

struct seal_desk {
	struct desk d;
	struct desk_client *cli;
	struct seal_facts facts;
	Pb__SealReport report[SEAL_SERVERS];
	Pb__SealUse *use;
	Pb__ShardsOn on[SEAL_SERVERS], *on_list[SEAL_SERVERS];
	Pb__UsageReport usage[SEAL_SERVERS];
	Pb__TableUsage table[SEAL_TABLES], *table_list[SEAL_TABLES];
	uint32_t pgs[GROUPS];
	struct ash_usage counters[GROUPS];
};

/* @servers SDSs, and a volume in a pool that does not seal yet. */
void seal_open(struct seal_desk *s, unsigned servers);
/* The pool seals with 2+1, and every primary reports ten healthy chunks on all devices. */
void seal_open_sealed(struct seal_desk *s, unsigned servers);
/* Time passes, in which the devices report and the primaries complete what they are asked to. */
void seal_pass(struct seal_desk *s, unsigned ms);
/* Sends an administrator's command, and lets time pass until it is answered. Return: the code. */
int seal_ask(struct seal_desk *s, Pb__Command *cmd);
int seal_set_code(struct seal_desk *s, const char *code, bool force);
int seal_set_cold_pool(struct seal_desk *s, uint64_t pool);
int seal_set_volume(struct seal_desk *s, Pb__Toggle seal, bool now);
void seal_kill(struct seal_desk *s, unsigned server);
/* Of the server's pool, in the last reply to it; NULL if that has none. */
const Pb__PoolShare *seal_share(struct seal_desk *s, unsigned server);
Pb__Pool *seal_pool(struct seal_desk *s);
Pb__Volume *seal_volume(struct seal_desk *s);
const Pb__QueryReply *seal_status_of(struct seal_desk *s);

#endif
