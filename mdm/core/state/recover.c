/* SPDX-License-Identifier: MIT */
#include "mdm/core/state/recover.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "mdm/core/state/returned.h"

void recover_note(struct recover_trail *t, const struct mdm_state *st, bool snapshot)
{
	if (snapshot)
		t->base = t->certain = st->version;
	if (t->steps && t->step[t->steps - 1].version == st->version)
		return;
	if (t->steps == t->room) {
		t->room = t->room ? 2 * t->room : 256;
		t->step = ash_xrealloc(t->step, t->room * sizeof(*t->step));
	}
	t->step[t->steps].version = st->version;
	t->step[t->steps++].mark = st->mark;
}

void recover_trail_done(struct recover_trail *t)
{
	free(t->step);
	memset(t, 0, sizeof(*t));
}

/* 0: that version was made here without a mark, or is older than the trail. */
static uint64_t mark_at(const struct recover_trail *t, uint64_t version)
{
	size_t low = 0, high = t->steps;

	while (low < high) {
		size_t mid = (low + high) / 2;

		if (t->step[mid].version < version)
			low = mid + 1;
		else
			high = mid;
	}
	return low < t->steps && t->step[low].version == version ? t->step[low].mark : 0;
}

static void judge_one(struct recover_trail *t, const struct mdm_state *st,
		      struct recover_report *out, uint64_t version, uint64_t mark)
{
	uint64_t own = mark_at(t, version);

	if (version > st->version || (version > t->base && mark && own && mark != own)) {
		if (version > out->unknown)
			out->unknown = version;
	} else if (mark && mark == own) {
		if (version > t->certain)
			t->certain = version;
	} else if (version > out->loose) {
		out->loose = version;
	}
}

static bool has_found(const Pb__SdsRegister *r, const Pb__Device *dev)
{
	for (size_t i = 0; i < r->n_devices; i++)
		if (mdm_bytes_equal(&r->devices[i]->uuid, &dev->uuid))
			return true;
	return false;
}

/* One that was restarted has only its labels to go by, and the newest may be on the disk that is
 * not there. */
static uint64_t find_unseen(const struct mdm_state *st, const Pb__SdsRegister *r,
			    const struct recover_lost *lost)
{
	const Pb__Sds *sds = mdm_find_sds_uuid(st, &r->uuid);

	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (sds && dev->sds == sds->id && !r->map_version &&
		    (dev->state == PB__DEVICE_STATE__DEVICE_UP ||
		     dev->state == PB__DEVICE_STATE__DEVICE_DOWN) &&
		    !recover_is_lost(lost, dev->id) && !has_found(r, dev))
			return dev->id;
	return 0;
}

struct recover_report recover_judge(struct recover_trail *t, const struct mdm_state *st,
				    const Pb__SdsRegister *r, const struct recover_lost *lost)
{
	struct recover_report out = {.unseen = find_unseen(st, r, lost)};

	judge_one(t, st, &out, r->map_version, r->map_mark);
	if (r->row_gen > r->map_version)
		judge_one(t, st, &out, r->row_gen, 0);
	for (size_t i = 0; i < r->n_devices; i++)
		if (mdm_bytes_equal(&r->devices[i]->system, &st->system->uuid))
			judge_one(t, st, &out, r->devices[i]->map_version, r->devices[i]->map_mark);
	return out;
}

struct recover_report recover_judge_client(struct recover_trail *t, const struct mdm_state *st,
					   const Pb__SdcRegister *r)
{
	struct recover_report out = {0};

	judge_one(t, st, &out, r->map_version, r->map_mark);
	return out;
}

uint64_t recover_doubt(const struct recover_trail *t, const struct recover_report *r)
{
	if (r->unknown)
		return r->unknown;
	return r->loose > t->certain ? r->loose : 0;
}

static bool is_away(const struct mdm_state *st, const uint64_t *away, size_t count, uint64_t device)
{
	const Pb__Device *dev = mdm_device(st, device);

	for (size_t i = 0; dev && i < count; i++)
		if (away[i] == dev->sds)
			return true;
	return !dev; /* a backup's last in-sync set may name any id */
}

struct recover_cost recover_count(const struct mdm_state *st, const uint64_t *away, size_t count)
{
	struct recover_cost cost = {0};

	for (size_t i = 0; i < st->rows_count; i++)
		for (uint32_t pg = 0; pg < st->rows[i]->pg_count; pg++) {
			const struct mdm_row *row = &st->rows[i]->row[pg];
			unsigned here = 0, gone = 0;

			for (unsigned k = 0; k < row->replicas; k++)
				if (mdm_replica_is_current(&row->replica[k])) {
					bool is = is_away(st, away, count, row->replica[k].device);

					gone += is;
					here += !is;
				}
			/* Nobody serves: its last ones may. */
			for (unsigned k = 0; !row->primary && k < row->last_count; k++) {
				bool is = is_away(st, away, count, row->last[k]);

				gone += is;
				here += !is;
			}
			cost.halved += gone && here;
			cost.gone += gone && !here;
		}
	return cost;
}
