/* SPDX-License-Identifier: MIT */
/*
 * A whole simulated system: MDM cluster, SDS hosts with disks, SDC hosts, and its set-up through
 * the same commands that an operator gives.
 */
#ifndef ASHLAR_TESTS_SIM_CLUSTER_H
#define ASHLAR_TESTS_SIM_CLUSTER_H

#include "common/base/gate.h"
#include "common/map/map.h"
#include "sdc/core/sdc.h"
#include "sds/core/sds.h"
#include "tests/sim/checks/history.h"
#include "tests/sim/cluster/mdm.h"
#include "tests/sim/world/disk.h"

#define SIM_SDS_MAX 7
#define SIM_SDS_DRAWN_MAX 6 /* only seeds with sealing have more */
#define SIM_DISKS_MAX 2
#define SIM_SDC_MAX 3
#define SIM_VOLUMES_MAX 5
#define SIM_POOLS_MAX 2
#define SIM_TABLES_MAX (SIM_POOLS_MAX + 6) /* pools and migration tables */
#define SIM_PGS_MAX 256
#define SIM_GROUPS_MAX (SIM_TABLES_MAX * SIM_PGS_MAX)
#define SIM_FAULT_SETS_MAX 7

/* Where clients write: at a few places, all at one, or all over larger volumes. */
enum sim_style { STYLE_PLACES, STYLE_PINNED, STYLE_WIDE };

/* What a seed draws before anything happens; see sim_shape(). */
struct sim_shape {
	unsigned mdms, sdss, fault_sets, disks, sdcs, volumes, pg_count;
	unsigned fault_set_of[SIM_SDS_MAX]; /* index */
	uint64_t disk_bytes;
	bool write_back[SIM_SDS_MAX][SIM_DISKS_MAX];
	bool any_write_back;
	uint64_t volume_bytes[SIM_VOLUMES_MAX]; /* at most, */
	uint64_t first_bytes[SIM_VOLUMES_MAX];	/* and when it is made */
	bool sparse[SIM_VOLUMES_MAX];		/* larger than the pool: to fill it up */
	bool thick[SIM_VOLUMES_MAX];		/* is promised its room */
	bool shared[SIM_VOLUMES_MAX];		/* else mapped to one SDC */
	unsigned mapped_to[SIM_VOLUMES_MAX];	/* that one */
	enum sim_style style;
	uint32_t lease_ms;
	bool late[SIM_SDS_MAX][SIM_DISKS_MAX]; /* is added after the others are in use */
	unsigned drift_pct;		       /* clocks run up to that much fast or slow */
	/* Two: one has the first disk of each server, one the second. Or they are in two domains,
	 * and each server in one of them. */
	unsigned pools, pool_of[SIM_VOLUMES_MAX];
	unsigned domains, domain_of[SIM_SDS_MAX];
	unsigned units;			     /* fault sets of each domain */
	unsigned replicas, sites, preferred; /* of new pools, as in struct mdm_place_rule */
	bool reactors;			     /* most SDS processes have two */
	bool confirm_all;		     /* the SDSs run with --read-confirm */
	bool twin; /* one more process runs with the GUID of the first client */
	bool sealing;
	bool rehearses;	       /* most drills are rehearsals */
	bool greedy;	       /* see load/greedy.h */
	bool tls;	       /* all hosts can encrypt, */
	unsigned released_sdc; /* except this client, unless it is 0 */
	bool random_replicas;  /* see struct sdc_cfg */
	bool range_discards;   /* some discards take many chunks, and skip the unused ones */
	bool recovered;	 /* the MDMs are recovered at once, so ids and versions exceed 48 bits */
	bool shards_rot; /* then no device is removed by force: together they could exceed m */
	bool upgrades;	 /* the cluster is created with only the features of @release */
	struct ash_gate_set release;
};

struct sim_reactor {
	struct sim_sds *sds;
	struct sim_proc *p;
	struct sds *core;
	struct sim_item stop;
};

struct sim_sds {
	struct sim_cluster *c;
	struct sim_host host;
	unsigned index;
	uint64_t id; /* given by the MDM */
	uint8_t uuid[16], boot_id[16];
	uint64_t saved_version; /* of the map in a clone's state directory */
	struct sim_disk *disk[SIM_DISKS_MAX];
	struct sim_disk *share[SIM_DISKS_MAX]; /* of its cache SSD, if it has one */
	bool hides_ssd;			       /* shares that no disk needs cannot be opened */
	uint64_t device[SIM_DISKS_MAX];	       /* 0 = not part of the system yet */
	struct sim_proc *p;		       /* of reactor 0; NULL: not running */
	struct sim_reactor reactor[SIM_REACTORS_MAX];
	unsigned reactors, stopping;
	struct sds_group *group;
	void (*stopped)(void *arg);
	void *stopped_arg;
	struct sim_ctl *ctl;
	struct sim_event start_event;
};

struct sim_sdc {
	struct sim_cluster *c;
	struct sim_host host;
	unsigned index;
	uint64_t id;
	uint8_t guid[16];
	struct sim_proc *p;
	struct sdc *core;
	struct sim_ctl *ctl;
	unsigned lives;
	bool short_timeout; /* its io_timeout is less than the manual allows for a failover */
};

struct sim_cluster {
	struct sim_world *w;
	struct sim_shape shape;
	struct sim_fabric fabric;
	struct sim_mdm *mdm;
	struct sim_sds sds[SIM_SDS_MAX];
	struct sim_sds clone;		     /* see faults/clone.c */
	struct sim_sdc sdc[SIM_SDC_MAX + 1]; /* the last of them may be the twin */
	struct history *history;
	uint64_t domain[SIM_POOLS_MAX], pool[SIM_POOLS_MAX], fault_set[SIM_FAULT_SETS_MAX];
	char volume_name[SIM_VOLUMES_MAX][16];
	unsigned volume_history[SIM_VOLUMES_MAX];
	uint64_t volume_node[SIM_VOLUMES_MAX];
	/* the operator */
	struct sim_host desk;
	struct sim_proc *operator_proc;
	struct sim_ctl *operator_ctl;
	unsigned unanswered; /* of sim_admin_ask() */
	/* what the leading MDM has committed, as an administrator gets it */
	struct ash_map *map;
	struct sim_table {
		uint64_t id, vtree;
		uint32_t pgs;	 /* 0: unused */
	} table[SIM_TABLES_MAX]; /* the pools come first */
	struct sim_row_watch {
		void (*changed)(void *arg, struct ash_map_pool *pool, uint32_t pg,
				const struct ash_row *old);
		/* Group @to has got chunks of @from; unless @merged, it is new. */
		void (*regrouped)(void *arg, uint32_t to, uint32_t from, bool merged);
		void *arg;
	} row_watch[4]; /* of the checks, the faults, sidelining and protection */
	struct sim_turn_watch {
		void (*after)(void *arg, const struct sim_reactor *reactor); /* may be NULL */
		void *arg;
	} turn_watch[4]; /* of the snapshots, sealing, protection and long comparisons */
	struct sim_commit_watch {
		void (*fn)(void *arg); /* @map is current. May be NULL. */
		void *arg;
	} commit_watch[3];	 /* of the snapshots, agents and drills */
	uint64_t comparisons_ns; /* see long_comparison() */
	struct shards *shards;	 /* NULL without sealing */
};

static inline unsigned sim_pool_of_disk(const struct sim_shape *shape, unsigned sds, unsigned disk)
{
	if (shape->domains > 1)
		return shape->domain_of[sds];
	return shape->pools > 1 ? disk : 0;
}

/* groups.c: numbers the PGs of all pools and migration tables, with gaps. */
#define SIM_EACH_GROUP(c, g)                                                                       \
	for (uint32_t g = sim_next_group(c, 0); g < SIM_GROUPS_MAX; g = sim_next_group(c, g + 1))
uint32_t sim_next_group(const struct sim_cluster *c, uint32_t from);
uint32_t sim_any_group(const struct sim_cluster *c);
static inline uint64_t sim_pool_of_group(const struct sim_cluster *c, uint32_t group)
{
	return c->table[group / SIM_PGS_MAX].id;
}
/* What is committed. */
const struct ash_row *sim_row(const struct sim_cluster *c, uint32_t group);
uint32_t sim_group(const struct sim_cluster *c, const struct ash_map_pool *pool, uint32_t pg);
/* Follows the splits, forks and folds in c->map. */
void sim_groups_follow(struct sim_cluster *c);

/* Processes of clients, the twin among them. */
static inline unsigned sim_sdcs(const struct sim_cluster *c)
{
	return c->shape.sdcs + c->shape.twin;
}

/* @full: with a volume that can fill the pool, in any case; else now and then. */
void sim_draw_shape(struct sim_world *w, struct sim_shape *shape, bool full);

/* Builds hosts and disks, starts everything, and sets the system up until all PGs are placed and
 * the volumes mapped. NULL and sim_fail() when that does not come about. */
struct sim_cluster *sim_cluster_new(struct sim_world *w, const struct sim_shape *shape);
/* Kills what still runs and frees everything. */
void sim_cluster_free(struct sim_cluster *c);

/* Of setup.c: gives the commands and waits for what they bring about. */
bool sim_set_up(struct sim_cluster *c);
void sim_draw_bytes(struct sim_world *w, uint8_t *to, size_t n);
/* From inside of an event; as sim_admin_ask(). */
void sim_add_sds(struct sim_sds *s, void (*done)(void *arg, int code, uint64_t id), void *arg);
void sim_add_device(struct sim_sds *s, unsigned disk,
		    void (*done)(void *arg, int code, uint64_t id), void *arg);

/* Starts an SDS process now. @sim_sds_kill: power = the whole host, with what its disks cached. */
void sim_sds_start(struct sim_sds *s);
void sim_sds_kill(struct sim_sds *s, bool power);
void sim_sds_start_in(struct sim_sds *s, uint64_t ns);
/* The SDS's shell scans for disks again. */
void sim_sds_scan(struct sim_sds *s);
void sim_sds_scan_disk(struct sim_sds *s, unsigned disk);

void sim_sdc_start(struct sim_sdc *s);
void sim_sdc_kill(struct sim_sdc *s);
/* Adds its process's statistics to the counters; sim_sdc_kill() does so too. */
void sim_sdc_count(struct sim_sdc *s);

/* operator.c */
void sim_operator_start(struct sim_cluster *c);
/* One command of the operator, waited for. Return: its id (or 1), 0 after sim_fail() or a refusal
 * (then *ret_refused is set, if given). */
uint64_t sim_admin(struct sim_cluster *c, Pb__Command *cmd, bool *ret_refused);

/* The same from inside of an event. @done: @code of the answer (0 = done; ASH_E_UNREACHABLE: nobody
 * knows whether it was) and the id of what was made. */
void sim_admin_ask(struct sim_cluster *c, Pb__Command *cmd,
		   void (*done)(void *arg, int code, uint64_t id), void *arg);

/* Until each of those has its answer. */
void sim_admin_await(struct sim_cluster *c);
/* Repeats @cmd until an MDM answers. @also_done: the code for a repetition, or 0. */
void sim_admin_insist(struct sim_cluster *c, Pb__Command *cmd, int also_done);
/* Until a leader has applied all that was proposed. Return: false if a check has failed. */
bool sim_await_log(struct sim_cluster *c);

void sim_run_for(struct sim_cluster *c, uint64_t ns);
/* Runs the world until @ready says so. False after @most_ns, or when a check failed. */
bool sim_run_until(struct sim_cluster *c, bool (*ready)(struct sim_cluster *c), uint64_t most_ns);

/* Follows the leader's state; called on every commit. */
void sim_cluster_follow(struct sim_cluster *c);
/* Every PG is served and has all its replicas in sync. */
bool sim_all_in_sync(struct sim_cluster *c);
struct sim_sds *sim_sds_of_device(struct sim_cluster *c, uint64_t device, unsigned *ret_disk);

/* reactors.c */
void sim_reactors_start(struct sim_sds *s, struct sds_cfg *cfg, const struct sim_ctl_id *id);
void sim_reactors_kill(struct sim_sds *s, bool power);
void sim_sds_stop(struct sim_sds *s, void (*done)(void *arg), void *arg);
/* Pauses the process, or at random only one of its reactors. */
void sim_sds_pause(struct sim_sds *s, uint64_t for_ns);
/* The reactor that has @device open, else the first. */
const struct sim_reactor *sim_owner(const struct sim_sds *s, uint64_t device);
/* NULL unless @device is open. */
struct sds_store *sim_store(const struct sim_sds *s, uint64_t device);
/* NULL unless it is still the opening that the row names. */
const struct sds_store *sim_replica_store(struct sim_cluster *c, const struct ash_replica *r);

#endif
