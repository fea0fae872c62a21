// SPDX-License-Identifier: MIT
#include "gateway/console_api/copies.h"

#include <stdbool.h>
#include <string.h>

#include "common/base/clean.h"

struct counters {
	uint64_t copied[GW_COPY_KINDS];
	uint64_t sent, compared_for_rebuild; /* all that an SDS before 0.4.0 reports */
};

struct device {
	struct counters last;
	uint64_t seen_ms;
	uint64_t grown[GW_COPY_KINDS];
};

static struct counters counters_of(const Pb__DeviceStats *s)
{
	return (struct counters){
		{s->copied_rebuild_bytes, s->copied_rebalance_bytes, s->copied_migration_bytes},
		s->resync_bytes,
		s->rebuild_bytes};
}

static bool has_restarted(const struct counters *before, const struct counters *now)
{
	bool lower = now->sent < before->sent ||
		     now->compared_for_rebuild < before->compared_for_rebuild;

	for (unsigned kind = 0; kind < GW_COPY_KINDS; kind++)
		lower |= now->copied[kind] < before->copied[kind];
	return lower;
}

static void advance(struct device *d, const struct counters *now)
{
	struct counters before = has_restarted(&d->last, now) ? (struct counters){0} : d->last;
	bool rebuilds = now->compared_for_rebuild > before.compared_for_rebuild;
	bool knows_purposes = false;

	for (unsigned kind = 0; kind < GW_COPY_KINDS; kind++) {
		d->grown[kind] = now->copied[kind] - before.copied[kind];
		knows_purposes |= now->copied[kind] > 0;
	}
	if (!knows_purposes)
		d->grown[rebuilds ? GW_COPY_REBUILD : GW_COPY_REBALANCE] = now->sent - before.sent;
}

static void put(struct ash_htab *table, uint64_t id, struct device *d)
{
	if (ash_htab_put(table, id, d))
		abort();
}

static void forget_unreported(struct gw_copies *copies, uint64_t now_ms, uint64_t gap_ms)
{
	struct ash_htab kept = {0};
	struct device *d;
	uint64_t id;

	for (size_t at = 0; (d = ash_htab_next(&copies->by_device, &at, &id));) {
		memset(d->grown, 0, sizeof(d->grown));
		if (now_ms - d->seen_ms <= gap_ms)
			put(&kept, id, d);
		else
			free(d);
	}
	ash_htab_done(&copies->by_device);
	copies->by_device = kept;
}

void gw_copies_take(struct gw_copies *copies, const Pb__QueryReply *status, uint64_t now_ms,
		    uint64_t gap_ms)
{
	forget_unreported(copies, now_ms, gap_ms);
	for (size_t i = 0; i < status->n_devices; i++) {
		struct device *d = ash_htab_get(&copies->by_device, status->devices[i]->device);
		struct counters now = counters_of(status->devices[i]);

		if (d) {
			advance(d, &now);
		} else {
			d = ash_xcalloc(1, sizeof(*d));
			put(&copies->by_device, status->devices[i]->device, d);
		}
		d->last = now;
		d->seen_ms = now_ms;
	}
}

void gw_copies_add(const struct gw_copies *copies, uint64_t device, uint64_t bytes[GW_COPY_KINDS])
{
	const struct device *d = ash_htab_get(&copies->by_device, device);

	for (unsigned kind = 0; d && kind < GW_COPY_KINDS; kind++)
		bytes[kind] += d->grown[kind];
}

void gw_copies_done(struct gw_copies *copies)
{
	struct device *d;
	uint64_t id;

	for (size_t at = 0; (d = ash_htab_next(&copies->by_device, &at, &id));)
		free(d);
	ash_htab_done(&copies->by_device);
}
