/* SPDX-License-Identifier: MIT */
/*
 * How far rebuild and rebalance are: groups by the rows, bytes by what the servers report. A piece
 * of work begins when something is to be done, and ends when nothing is left.
 */
#include <assert.h>
#include <string.h>

#include "common/base/clean.h"
#include "mdm/core/control/control.h"

#define SAMPLE_MS 1000

void progress_look(struct mdm_service *svc, struct svc_work *w, uint32_t left)
{
	uint64_t now = svc_now(svc);

	if (!left) {
		memset(w, 0, sizeof(*w));
		return;
	}
	if (!w->left) {
		w->began_ns = now;
		w->sample[0] = (struct svc_sample){.ns = now};
		w->samples = 1;
	} else if (left < w->left) {
		w->done += w->left - left;
	}
	w->left = left;
}

void progress_moved(struct mdm_service *svc, struct svc_work *w, uint64_t bytes)
{
	uint64_t now = svc_now(svc);

	if (!w->left)
		return;
	/* How long it waited for a lost server says nothing of its speed. */
	if (!w->bytes) {
		w->sample[0] = (struct svc_sample){.ns = now, .bytes = bytes};
		w->samples = 1;
	}
	w->bytes += bytes;
	assert(w->samples >= 1 && w->samples <= SVC_SAMPLES);
	if (now - w->sample[w->samples - 1].ns < SAMPLE_MS * SVC_MS)
		return;
	if (w->samples == SVC_SAMPLES) {
		memmove(w->sample, w->sample + 1, (SVC_SAMPLES - 1) * sizeof(w->sample[0]));
		w->samples--;
	}
	w->sample[w->samples++] = (struct svc_sample){.ns = now, .bytes = w->bytes};
}

uint64_t progress_rate(const struct svc_work *w)
{
	const struct svc_sample *first = w->sample, *last;
	uint64_t ms;

	if (w->samples < 2)
		return 0;
	last = &w->sample[w->samples - 1];
	ms = (last->ns - first->ns) / SVC_MS;
	return ms ? (last->bytes - first->bytes) * 1000 / ms : 0;
}

uint64_t progress_seconds(struct mdm_service *svc, const struct svc_work *w, uint64_t bytes_left)
{
	uint64_t rate = progress_rate(w), passed = (svc_now(svc) - w->began_ns) / (1000 * SVC_MS);

	if (bytes_left)
		return rate ? bytes_left / rate + 1 : 0;
	return w->done ? w->left * passed / w->done + 1 : 0;
}

static bool has_unavailable_pg(const struct mdm_state *st, uint64_t pool)
{
	const struct mdm_rows *rows = mdm_rows(st, pool);

	for (uint32_t pg = 0; pg < rows->pg_count; pg++)
		if (rows->row[pg].last_count && !rows->row[pg].primary)
			return true;
	return false;
}

bool progress_rebuild_is_blocked(struct mdm_service *svc, uint64_t pool)
{
	return has_unavailable_pg(svc->st, pool) || svc_pool(svc, pool)->stuck;
}

/* Of the groups that are not done yet, those under way are done in part. */
static uint64_t bytes_left(struct mdm_service *svc, const Pb__Pool *pool, uint32_t groups,
			   bool rebuild)
{
	const struct mdm_rows *rows = mdm_rows(svc->st, pool->id);
	bool known;
	uint64_t all = ctl_pool_used(svc, pool->id, &known) / rows->pg_count * groups, done = 0;

	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds) {
		const struct svc_sds *s = ash_htab_get(&svc->sdss, sds->id);

		for (size_t i = 0; s && i < s->resyncs; i++)
			if (s->resync[i]->pool == pool->id && s->resync[i]->pg < rows->pg_count &&
			    mdm_row_is_protected(pool, &rows->row[s->resync[i]->pg]) != rebuild)
				done += s->resync[i]->done;
	}
	return all > done ? all - done : 0;
}

void progress_tell(struct mdm_service *svc, const Pb__Pool *pool, Pb__QueryReply *q)
{
	static const char *const kinds[] = {
		[SVC_REBUILD] = "rebuild", [SVC_REBALANCE] = "rebalance"};
	const struct svc_pool *p = svc_pool(svc, pool->id);

	for (unsigned why = 0; why < SVC_WORKS; why++) {
		const struct svc_work *w = &p->work[why];
		/* PGs that only wait for the end of a maintenance are not being rebuilt. */
		uint32_t resting = why == SVC_REBUILD ? p->resting : 0;
		uint32_t left = w->left > resting ? w->left - resting : 0;
		Pb__Work *out;

		if (!left && !(why == SVC_REBALANCE && p->roles_off))
			continue;
		out = ash_xcalloc(1, sizeof(*out));
		pb__work__init(out);
		out->pool = pool->id;
		mdm_set_string(&out->pool_name, pool->name);
		mdm_set_string(&out->kind, kinds[why]);
		out->groups_left = left;
		out->groups_done = w->done;
		out->bytes_left = bytes_left(svc, pool, left, why == SVC_REBUILD);
		out->bytes_done = w->bytes;
		out->bytes_per_s = progress_rate(w);
		out->waiting = why == SVC_REBUILD ? p->waits + p->stuck : 0;
		/* The rate says nothing about PGs that cannot be copied now. */
		if (why == SVC_REBUILD
			    ? out->waiting < left && !progress_rebuild_is_blocked(svc, pool->id)
			    : !has_unavailable_pg(svc->st, pool->id))
			out->seconds_left = progress_seconds(svc, w, out->bytes_left);
		out->primaries_left = why == SVC_REBALANCE ? p->roles_off : 0;
		q->work = mdm_list_grow(q->work, q->n_work);
		q->work[q->n_work++] = out;
	}
}

/* Nothing is copied from a PG that has no primary, so the work on an SDS of its pool cannot end. */
static void withhold_estimates(struct mdm_service *svc, Pb__QueryReply *q)
{
	for (size_t i = 0; i < q->n_work; i++) {
		Pb__Work *w = q->work[i];
		const Pb__Sds *sds =
			w->seconds_left && !strncmp(w->object, "sds:", 4)
				? mdm_find_name(svc->st, PB__KIND__KIND_SDS, w->object + 4, 0, NULL)
				: NULL;

		MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
			if (sds && dev->sds == sds->id && has_unavailable_pg(svc->st, dev->pool))
				w->seconds_left = w->bytes_per_s = 0;
	}
}

const struct controller progress_controller = {.report = withhold_estimates, .part = REPORT_DATA};
