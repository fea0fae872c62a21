// SPDX-License-Identifier: MIT
/*
 * The change log: for each kind, the ids that changed, in version order.
 *
 * A log keeps at least an eighth as many entries as its table has objects. A delta that reaches
 * further back scans the table, which then costs at most eight times what changed.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/clean.h"
#include "mdm/core/state/index.h"
#include "mdm/core/state/sums.h"

#define KEPT_MIN 256
#define OBJECTS_PER_ENTRY 8

struct entry {
	uint64_t version, id;
};

struct log {
	struct entry *entry;
	size_t count, room;
	uint64_t floor; /* every change above this version is listed */
	uint64_t renamed;
};

struct mdm_changes {
	struct log log[MDM_KINDS];
	uint64_t began;	      /* the version at which the state was made or restored */
	struct ash_htab sdcs; /* mdm_sdc_last_change(), if later; the number itself is the value */
	uint64_t silent_device_changes;
	struct mdm_sums *sums;
};

void mdm_changes_init(struct mdm_state *st)
{
	st->changes = ash_xcalloc(1, sizeof(*st->changes));
	st->changes->began = st->version;
	st->changes->sums = mdm_sums_new();
	for (int kind = 0; kind < MDM_KINDS; kind++)
		st->changes->log[kind].floor = st->version;
}

void mdm_changes_done(struct mdm_state *st)
{
	for (int kind = 0; kind < MDM_KINDS; kind++)
		free(st->changes->log[kind].entry);
	ash_htab_done(&st->changes->sdcs);
	mdm_sums_free(st->changes->sums);
	free(st->changes);
}

struct mdm_sums *mdm_sums_of(const struct mdm_state *st)
{
	return st->changes->sums;
}

static void make_room(struct log *log, size_t objects)
{
	size_t kept = MAX(KEPT_MIN, objects / OBJECTS_PER_ENTRY);

	if (log->count < 2 * kept) {
		log->room = log->room ? 2 * log->room : 16;
		log->entry = ash_xrealloc(log->entry, log->room * sizeof(*log->entry));
		return;
	}
	log->floor = MAX(log->floor, log->entry[log->count - kept - 1].version);
	memmove(log->entry, log->entry + log->count - kept, kept * sizeof(*log->entry));
	log->count = kept;
}

static void append(struct mdm_state *st, int kind, uint64_t id)
{
	struct log *log = &st->changes->log[kind];

	if (log->count && log->entry[log->count - 1].version == st->making &&
	    log->entry[log->count - 1].id == id)
		return;
	if (log->count == log->room)
		make_room(log, st->table[kind].count);
	log->entry[log->count++] = (struct entry){st->making, id};
}

static void note_sdc(struct mdm_state *st, uint64_t sdc)
{
	if (st->making && ash_htab_put(&st->changes->sdcs, sdc, (void *)(uintptr_t)st->making))
		abort();
}

void mdm_changes_note(struct mdm_state *st, int kind, const void *obj)
{
	uint64_t id = obj ? mdm_obj_id(obj) : 0;

	append(st, kind, id);
	if (kind == PB__KIND__KIND_SDC)
		note_sdc(st, id);
	else if (obj && kind == PB__KIND__KIND_MAPPING)
		note_sdc(st, ((const Pb__Mapping *)obj)->sdc);
	else if (kind == PB__KIND__KIND_VOLUME)
		MDM_EACH_BY(st, MDM_MAPPINGS_BY_VOLUME, id, const Pb__Mapping, m)
			note_sdc(st, m->sdc);
}

void mdm_changes_note_rename(struct mdm_state *st, int kind)
{
	st->changes->log[kind].renamed = st->making;
}

uint64_t mdm_last_rename(const struct mdm_state *st, int kind)
{
	return MAX(st->changes->log[kind].renamed, st->changes->began);
}

void mdm_changes_forget_sdc(struct mdm_state *st, uint64_t sdc)
{
	ash_htab_remove(&st->changes->sdcs, sdc);
}

uint64_t mdm_sdc_last_change(const struct mdm_state *st, uint64_t sdc)
{
	uint64_t version = (uintptr_t)ash_htab_get(&st->changes->sdcs, sdc);

	if (version)
		return version;
	return mdm_sdc(st, sdc) ? st->changes->began
				: mdm_last_change(st, PB__KIND__KIND_SDC, st->version);
}

void mdm_note_silent_device_change(struct mdm_state *st)
{
	st->changes->silent_device_changes++;
}

uint64_t mdm_silent_device_changes(const struct mdm_state *st)
{
	return st->changes->silent_device_changes;
}

/* The position of the first entry above @version. */
static size_t first_above(const struct log *log, uint64_t version)
{
	size_t from = 0, to = log->count;

	while (from < to) {
		size_t mid = from + (to - from) / 2;

		if (log->entry[mid].version <= version)
			from = mid + 1;
		else
			to = mid;
	}
	return from;
}

uint64_t mdm_last_change(const struct mdm_state *st, int kind, uint64_t version)
{
	const struct log *log = &st->changes->log[kind];
	size_t at = first_above(log, version);

	if (version <= log->floor)
		return version;
	return at ? MAX(log->entry[at - 1].version, log->floor) : log->floor;
}

struct mdm_objects mdm_changed_since(const struct mdm_state *st, int kind, uint64_t version)
{
	const struct log *log = &st->changes->log[kind];
	const struct mdm_table *t = &st->table[kind];
	size_t first = first_above(log, version);
	struct mdm_objects changed = {0};

	/* The table needs no sorting. */
	if (version < log->floor || log->count - first > t->count / OBJECTS_PER_ENTRY + 1) {
		for (size_t i = 0; i < t->count; i++)
			if (*mdm_obj_version(kind, t->obj[i]) > version)
				mdm_objects_add(&changed, t->obj[i]);
		return changed;
	}
	for (size_t i = first; i < log->count; i++) {
		void *obj = mdm_table_find(t, log->entry[i].id);

		if (obj && *mdm_obj_version(kind, obj) == log->entry[i].version)
			mdm_objects_add(&changed, obj);
	}
	mdm_objects_sort(&changed);
	return changed;
}
