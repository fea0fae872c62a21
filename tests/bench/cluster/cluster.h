/* SPDX-License-Identifier: MIT */
/* One MDM, SDSs with modelled disks, and clients: the real cores in the simulator's world. */
#ifndef ASHLAR_TESTS_BENCH_CLUSTER_CLUSTER_H
#define ASHLAR_TESTS_BENCH_CLUSTER_CLUSTER_H

#include "tests/bench/cluster/disk.h"
#include "tests/sim/cluster/cluster.h"

#define MODEL_SERVERS_MAX 21U
#define MODEL_DISKS_MAX 16U
#define MODEL_CLIENTS 4U
#define MODEL_VOLUMES_MAX 256U
#define MODEL_SNAPSHOTS_MAX 200U

struct model_shape {
	uint64_t servers, disks, fault_sets; /* servers join the fault sets round-robin */
	uint64_t disk_bytes, cache_bytes, link_bytes_per_s;
	const struct model_disk_type *disk_type;
	uint64_t replicas, data_shards; /* 0: the volumes are not sealed */
	uint64_t pgs, spare_percent, grace_s, level;
	uint64_t volumes, volume_bytes, iops_limit, bytes_per_s_limit;
	/* The service class of the last volume, if any of these is set. */
	uint64_t min_iops, weight, class_iops, burst_iops, burst_s;
	uint64_t snapshots, change_percent; /* of each volume; what is overwritten after each */
	bool whole_extents;		    /* the cluster lacks the feature small-overlays */
	Pb__Policy policy;		    /* for rebuilds */
};

/* Thin volumes need disks that keep whole blocks, because tables are stored in extents. */
static inline bool model_is_thin(const struct model_shape *shape)
{
	return shape->data_shards || shape->snapshots;
}

struct model_server {
	struct model_cluster *cluster;
	struct sim_host host;
	struct sim_proc *p; /* NULL: not running */
	struct sim_ctl *ctl;
	struct sds *core;
	uint64_t id, device[MODEL_DISKS_MAX];
	uint8_t uuid[16], boot_id[16];
	struct model_disk disk[MODEL_DISKS_MAX];
	bool stopped;
};

struct model_client {
	struct sim_host host;
	struct sim_proc *p;
	struct sim_ctl *ctl;
	struct sdc *core;
	uint64_t id;
	uint8_t guid[16];
};

struct model_volume {
	struct model_client *client;
	struct sdc_vol *handle;
	uint64_t node;
};

struct model_cluster {
	struct sim_cluster sim; /* only its world, fabric, MDM, operator and map */
	struct model_shape shape;
	uint64_t pool;
	struct model_server server[MODEL_SERVERS_MAX];
	struct model_client client[MODEL_CLIENTS];
	struct model_volume volume[MODEL_VOLUMES_MAX];
};

/* processes.c */
void model_server_start(struct model_server *s);
/* @power: the host goes down too, so that its peers get no connection reset. */
void model_server_kill(struct model_server *s, bool power);
void model_client_start(struct model_cluster *c, struct model_client *client);
void model_client_kill(struct model_client *client);

/* cluster.c. On return the volumes are fully written and open, unless the world has failed. */
struct model_cluster *model_cluster_new(struct sim_world *w, const struct model_shape *shape);
void model_cluster_free(struct model_cluster *c);
/* Runs the world for @ns, or until it fails. */
void model_run(struct model_cluster *c, uint64_t ns);
/* Takes snapshot @number of every volume. */
void model_snapshot(struct model_cluster *c, unsigned number);
/* The PG map entry of a chunk. */
const struct ash_row *model_row(const struct model_cluster *c, uint64_t node, uint64_t chunk);
struct model_disk *model_disk_of(struct model_cluster *c, uint64_t device);

struct model_pgs {
	unsigned degraded, building, unserved;
};
struct model_pgs model_count_pgs(const struct model_cluster *c);

#endif
