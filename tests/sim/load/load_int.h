/* SPDX-License-Identifier: MIT */
/* Shared by load.c (what there is), load_io.c (the I/Os) and load_open.c (volumes come and go). */
#ifndef ASHLAR_TESTS_SIM_LOAD_INT_H
#define ASHLAR_TESTS_SIM_LOAD_INT_H

#include "tests/sim/checks/room.h"
#include "tests/sim/load/load.h"

#define SLOT_BYTES (256u * 1024u)
#define SLOT_SECTORS (SLOT_BYTES / SIM_SECTOR)
#define HOT_PLACES 6
#define GREEDY_DEPTH 512
#define GREEDY_SECTORS 32U
#define CHUNKS_MAX 64 /* of a volume that two processes of one client fight for */

struct handle;

struct range {
	uint64_t lba;
	uint32_t sectors;
};

/* One I/O at a time. */
struct slot {
	struct sdc_io io;
	struct handle *handle;
	struct sim_event think;
	struct sim_item item; /* after think: in a turn of the client */
	bool queued;
	struct hist_op *op;
	uint64_t skipped_before; /* sdc_stats.skipped_chunks when it began */
	bool discards_again;
	struct range rereads; /* its next I/O, unless empty */
	uint64_t began_ns;
	uint64_t corrupted_before, mismatches_before; /* by the network, and at its client */
	uint8_t *data;
	struct iovec iov[3];
	bool busy;
};

/* What a client mostly does. Where one only writes and the other flushes, that flush has to cover
 * what it has not written itself. */
enum mood { MOOD_ANY, MOOD_WRITES, MOOD_FLUSHES };

/* What the last slot of a handle does: read all blocks, overwrite the lost ones, or flush once. */
enum pass { PASS_READ, PASS_OVERWRITE, PASS_FLUSH };

/* A volume as one SDC sees it. */
struct handle {
	struct load *load;
	struct sim_sdc *sdc;
	unsigned volume; /* index in the shape */
	struct sdc_vol *vol;
	enum mood mood;
	bool opening, closing, queued;
	bool revoked; /* the operator takes it away: errors are right */
	bool over;    /* and this end knows it */
	enum load_access access;
	uint64_t access_ns; /* since when */
	/* Another process with the same GUID has it open, or had: the newer open wins. */
	struct handle *rival;
	uint64_t epoch;		     /* at the open */
	uint64_t served[CHUNKS_MAX]; /* since when this open is known there; 0 = not yet */
	bool renew;		     /* an I/O took too long: to be opened anew when it is closed */
	uint64_t losses;	     /* of caches of the volume, at the open */
	struct sim_event reopen;
	struct sim_item item; /* opens or closes, in a turn of the client */
	unsigned depth;	      /* slots beyond load_opts.depth are greedy */
	uint64_t completed_ns, transfers;
	uint64_t displaced_ns; /* published: since when a later open has returned; 0: none has */
	struct range last_write;
	struct slot *slot; /* depth of them, the last is for whole reads */
	uint64_t read_at;  /* whole read: next sector, UINT64_MAX = not running */
	enum pass pass;
};

/* DAMAGED: on one replica. LOST: perhaps on all. */
enum { DAMAGED = 1, REFUSED = 2, LOST = 4, UNREADABLE = 8 };

struct load {
	struct sim_cluster *c;
	struct load_opts opts;
	struct handle handle[SIM_SDC_MAX + 1][SIM_VOLUMES_MAX];
	uint64_t done, begun;
	bool paused, lied;
	bool published[SIM_VOLUMES_MAX];
	uint64_t newest_epoch; /* of the opens of a published volume that have returned */
	bool surges;	       /* greedy slots are active */
	enum load_promise awaited;
	void (*on_promise)(void *arg, unsigned volume, uint64_t lba);
	void *on_promise_arg;
	struct room_watch room;
	enum { EMPTY, FILL, FULL, DRAIN } fill;
	uint64_t fill_chunk;
	unsigned refused;
	uint64_t hot[SIM_VOLUMES_MAX][HOT_PLACES];
	uint8_t *damaged[SIM_VOLUMES_MAX]; /* per block: DAMAGED and so on */
	uint64_t *damaged_ns;		   /* per group: of its first damage; 0 = none */
	uint64_t *degraded_ns;		   /* per group: until when it lacked a replica */
};

static inline bool load_mapped(const struct load *load, unsigned sdc, unsigned volume)
{
	const struct sim_shape *shape = &load->c->shape;

	return (shape->shared[volume] || shape->mapped_to[volume] == sdc || sdc == shape->sdcs) &&
	       !load->handle[sdc][volume].revoked;
}

static inline uint64_t load_sectors(const struct load *load, unsigned volume)
{
	return load->c->shape.volume_bytes[volume] / SIM_SECTOR;
}

/* load_io.c */
void load_kick_slots(struct handle *h);
void load_push_slot(struct slot *s);
/* Memory and events of all its slots. */
void load_make_slots(struct handle *h);

/* load_open.c */
void load_reopen(struct handle *h);
/* An I/O of one of two rivals was served. */
void load_served(struct slot *s);
/* Of a published volume: the MDM has given it to another client since the open. */
bool load_is_displaced(const struct handle *h);
void load_init_handle(struct handle *h);

#endif
