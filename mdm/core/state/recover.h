/* SPDX-License-Identifier: MIT */
/*
 * May an MDM go on alone with the log that it has? Pure.
 *
 * A change counts for data only once a data server acts on it: who goes on without another copy, or
 * serves in its place, has heard so before. So when every data server was asked, and none has heard
 * of anything that is not in this log, nothing was done that rests on what may be missing.
 */
#ifndef ASHLAR_MDM_CORE_RECOVER_H
#define ASHLAR_MDM_CORE_RECOVER_H

#include "mdm/core/state/state.h"

/* Versions of the map that this log has made, with their marks. */
struct recover_trail {
	uint64_t base;	  /* up to there every MDM had the same: it was in a snapshot */
	uint64_t certain; /* the same, by what data servers have told */
	struct {
		uint64_t version, mark;
	} * step;
	size_t steps, room;
};

/* After each command, and with @snapshot after one was taken over. */
void recover_note(struct recover_trail *t, const struct mdm_state *st, bool snapshot);
void recover_trail_done(struct recover_trail *t);

/**
 * struct recover_report - what one data server knows.
 * @unknown: a version of the map that this log has not made; 0 = none.
 * @loose:   the highest one that it has heard of without its mark.
 * @unseen:  a device of its that is not there, though what it knows is only what its disks tell; 0
 * = none.
 */
struct recover_report {
	uint64_t unknown, loose, unseen;
};
/* The ids of what is given up. */
struct recover_lost {
	uint64_t *id;
	size_t count;
};
static inline bool recover_is_lost(const struct recover_lost *l, uint64_t id)
{
	for (size_t i = 0; i < l->count; i++)
		if (l->id[i] == id)
			return true;
	return false;
}

/* Raises t->certain, too. @lost: devices. */
struct recover_report recover_judge(struct recover_trail *t, const struct mdm_state *st,
				    const Pb__SdsRegister *r, const struct recover_lost *lost);
/* The same of a client. */
struct recover_report recover_judge_client(struct recover_trail *t, const struct mdm_state *st,
					   const Pb__SdcRegister *r);
/* When all have reported. Return: a version that is not known to be of this log, 0 = none. */
uint64_t recover_doubt(const struct recover_trail *t, const struct recover_report *r);

/* Groups that have one current copy on a server that is not there, and another one elsewhere; and
 * those that have none elsewhere. */
struct recover_cost {
	uint32_t halved, gone;
};
struct recover_cost recover_count(const struct mdm_state *st, const uint64_t *away, size_t count);

#endif
