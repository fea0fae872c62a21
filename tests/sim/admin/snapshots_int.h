/* SPDX-License-Identifier: MIT */
/* Shared by snapshots.c (create, delete), and snapshot_{reader,replace,restore,slip}.c. */
#ifndef ASHLAR_TESTS_SIM_SNAPSHOTS_INT_H
#define ASHLAR_TESTS_SIM_SNAPSHOTS_INT_H

#include "tests/sim/admin/snapshots.h"
#include "tests/sim/checks/image.h"

#define SNAPSHOTS_MAX 8
#define GROUPS_MAX 48 /* attempts per seed */

struct snapshot {
	char name[24]; /* empty: unused */
	uint64_t id;
	unsigned slot, history; /* of its source */
	struct image *image;	/* NULL until it is published */
	unsigned users;
	bool verify;
};

/* Lists a snapshot's blocks, or its changes from another, and reads those with data. */
struct reader {
	struct sim_sdc sdc;
	struct sim_event next;
	struct sim_item item;
	struct snapshot *snapshot[2]; /* the second is the base, or NULL */
	struct sdc_vol *vol[2];
	struct sdc_extent *extent;
	unsigned extents, at;
	uint64_t extent_offset, offset, size;
	struct sdc_io io;
	uint8_t *data;
	bool closing;
};

/* Reverts a volume, or replaces it by a clone. */
struct restore {
	enum { RESTORE_IDLE, CLONE, DETACH, REVERT, UNDO, ATTACH } step;
	struct sim_event next;
	struct snapshot *from;
	uint64_t request;
	uint64_t version; /* of the map when it began */
	uint64_t former;  /* what the revert has retained */
	char clone[16];	  /* empty: a revert */
	bool replaces;	  /* tries replacements in place of the revert */
};

/* Deletes a snapshot or a volume by mistake, and undeletes it. */
struct slip {
	struct sim_event next;
	uint64_t volume; /* 0: idle */
	bool deleted;
	void (*done)(struct snapshots *x, bool returned);
	struct snapshot *snapshot; /* NULL: a volume */
};

enum replace_step {
	REPLACE_BEGIN,
	REPLACE_HOLD,
	REPLACE_TARGET,
	REPLACE_MAP,
	REPLACE_UNMAP,
	REPLACE_COMMIT,
	REPLACE_END
};

struct replace {
	enum replace_step step;
	struct sim_event next;
	uint64_t volume, sdc, held, target;
	char name[24]; /* of the object being created */
	bool outbound; /* to the empty vtree */
	bool raced, restored;
};

struct snapshots {
	struct sim_cluster *c;
	struct load *load;
	struct change *change;
	struct faults *faults;
	bool lossy_log, stopped, asking;
	uint64_t gap_ns, event_version;
	uint64_t keep_until_ns; /* no further snapshot is forgotten before */
	struct sim_event next;
	struct snapshot snapshot[SNAPSHOTS_MAX];
	struct cut_window window[GROUPS_MAX];
	unsigned groups;
	unsigned aimed;	     /* faults */
	struct hist_op *pin; /* keeps the history from forgetting while a group is requested */
	struct reader reader;
	struct restore restore;
	struct replace replace;
	struct slip slip;
	unsigned transfer_names;
};

/* A published one, or NULL. */
struct snapshot *snapshots_pick(struct snapshots *x);
void snapshots_forget(struct snapshot *s);
/* Deletes @base, which a volume was restored from, and keeps the later snapshots for a while. */
void snapshots_leave_fork(struct snapshots *x, struct snapshot *base);
void snapshots_ask_remove(struct snapshots *x, uint64_t volume,
			  void (*done)(void *arg, int code, uint64_t id));
void snapshots_ask_map(struct snapshots *x, Pb__CmdMap *map,
		       void (*done)(void *arg, int code, uint64_t id));

void reader_init(struct snapshots *x);
void reader_kick(struct snapshots *x);
void reader_done(struct snapshots *x);

/* These return false unless the pools have a retention, and no other slip is running. */
bool slip_snapshot(struct snapshots *x, struct snapshot *s);
bool slip_volume(struct snapshots *x, uint64_t volume,
		 void (*done)(struct snapshots *x, bool returned));

/* Does nothing if the source is gone or being changed. */
void restore_start(struct snapshots *x, struct snapshot *from);
/* Unless @vol is @restored, falls back to a revert or a clone. */
void restore_resume(struct snapshots *x, const struct ash_map_volume *vol, bool restored);
/* Ends with restore_resume(). */
void replace_start(struct snapshots *x, uint64_t volume);

#endif
