// SPDX-License-Identifier: MIT
/* Latencies use the clock of the reactor turn, so counting reads no clock. */
#include "sds/core/op/iostat.h"

#include <stdlib.h>

#include "common/base/clean.h"
#include "sds/core/op/op.h"

/* Larger reports are sent less often, which bounds the MDM's work per SDS. */
#define COUNTERS_PER_SECOND 2000
#define REPORTS_PER_SWEEP 60

static void count(Pb__IoCounter *c, bool ok, uint64_t bytes, uint64_t latency_ns)
{
	if (ok)
		ash_iostat_record(c, bytes, latency_ns / 1000);
	else
		c->errors++;
}

static Pb__IoCounter *counter_of(struct sds *s, struct sds_iostat_cache *cache, Pb__Kind kind,
				 uint64_t id, Pb__IoOp op)
{
	if (cache->id != id || cache->reports != s->iostat.reports)
		*cache = (struct sds_iostat_cache){.id = id, .reports = s->iostat.reports};
	if (!cache->counter[op])
		cache->counter[op] = ash_iostat_get(&s->iostat.deltas, kind, id, op);
	return cache->counter[op];
}

static void count_reply(Pb__IoCounter *c, const struct sds_op *op, bool ok, uint64_t latency_ns)
{
	count(c, ok, op->h.length, latency_ns);
	if (op->h.flags & (ASH_F_LIMITED | ASH_F_GUARANTEED | ASH_F_MISSED)) {
		c->throttled_ops += ok && (op->h.flags & ASH_F_LIMITED);
		c->missed_seconds += (op->h.flags & ASH_F_MISSED) != 0;
		if (op->h.flags & ASH_F_GUARANTEED)
			c->guaranteed_ops += ash_guarantee_units(op->h.length);
	}
	if (!ok || op->h.op != ASH_OP_READ)
		return;
	c->host_ops += op->distance == ASH_SAME_HOST;
	c->site_ops += op->distance <= ASH_SAME_SITE;
	c->secondary_ops += op->secondary;
}

static bool classify(unsigned wire_op, Pb__IoOp *ret_op)
{
	if (wire_op == ASH_OP_READ)
		*ret_op = PB__IO_OP__IO_READ;
	else if (wire_op == ASH_OP_WRITE)
		*ret_op = PB__IO_OP__IO_WRITE;
	else if (wire_op == ASH_OP_DISCARD || wire_op == ASH_OP_WRITE_ZEROES)
		*ret_op = PB__IO_OP__IO_TRIM;
	else
		return false;
	return true;
}

void sds_iostat_reply(const struct sds_op *op, uint16_t status)
{
	uint64_t took_ns = op->s->port->turn_ns - op->arrived_ns;
	bool ok = status == ASH_ST_OK;
	Pb__IoOp kind;

	/* A relay has no device: the primary counts its requests. */
	if (!op->dev || !op->pg || !classify(op->h.op, &kind))
		return;
	if (!ok && status != ASH_ST_NOSPACE && status != ASH_ST_MEDIUM)
		return;
	/* op->dev may have been closed by now, so the id comes from the row. */
	if (op->pg->role != ROLE_NONE)
		count_reply(counter_of(op->s, &op->pg->device_counters, PB__KIND__KIND_DEVICE,
				       op->pg->row.replica[op->pg->me].device, kind),
			    op, ok, took_ns);
	if (op->mapping)
		count_reply(counter_of(op->s, &op->sender->mapping_counters, PB__KIND__KIND_MAPPING,
				       op->mapping, kind),
			    op, ok, took_ns);
}

void sds_iostat_stored(const struct sds_op *op, int status)
{
	bool is_read = op->sop.kind == SDS_STORE_READ;

	if (op->left || (!is_read && op->sop.kind != SDS_STORE_WRITE))
		return;
	count(counter_of(op->s, &op->dev->counters, PB__KIND__KIND_DEVICE, op->dev->id,
			 is_read ? PB__IO_OP__IO_DEVICE_READ : PB__IO_OP__IO_DEVICE_WRITE),
	      !status, (uint64_t)op->sop.blocks * ASH_BLOCK_BYTES,
	      op->s->port->turn_ns - op->submitted_ns);
}

/* Appends IO_DISK_TIME counters to a report, which owns them. */
struct disk_times {
	Pb__IoReport *report;
	size_t room;
	struct ash_htab volumes; /* the latest counter of each */
	Pb__IoCounter *device;	 /* being reported */
	uint64_t pool;		 /* of that device */
};

static Pb__IoCounter *add_disk_time(struct disk_times *t, Pb__Kind kind, uint64_t id)
{
	Pb__IoCounter *c = ash_xcalloc(1, sizeof(*c));
	Pb__IoReport *r = t->report;

	if (r->n_counters == t->room) {
		t->room = 2 * t->room + 8;
		r->counters = ash_xrealloc(r->counters, t->room * sizeof(*r->counters));
	}
	pb__io_counter__init(c);
	c->kind = kind;
	c->id = id;
	c->op = PB__IO_OP__IO_DISK_TIME;
	return r->counters[r->n_counters++] = c;
}

static Pb__IoCounter *volume_disk_time(struct disk_times *t, uint64_t volume)
{
	Pb__IoCounter *c = ash_htab_get(&t->volumes, volume);

	if (c && c->pool == t->pool)
		return c;
	ash_htab_remove(&t->volumes, volume);
	c = add_disk_time(t, PB__KIND__KIND_VOLUME, volume);
	c->pool = t->pool;
	if (ash_htab_put(&t->volumes, volume, c))
		abort();
	return c;
}

static void charge(void *arg, enum sds_queue_lane lane, uint64_t volume, uint64_t ns)
{
	struct disk_times *t = arg;

	if (lane == SDS_LANE_REBUILD)
		t->device->rebuild_us += ns / 1000;
	else if (lane == SDS_LANE_BACKGROUND)
		t->device->background_us += ns / 1000;
	else if (volume && ns >= 1000)
		volume_disk_time(t, volume)->busy_us += ns / 1000;
}

/* Each device carries its own elapsed time, because the reactors' reports are merged. */
static void report_disk_time(struct sds *s, Pb__IoReport *r)
{
	struct disk_times t = {.report = r, .room = r->n_counters};

	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (dev->state != DEV_OPEN)
			continue;
		t.pool = dev->label.pool;
		t.device = add_disk_time(&t, PB__KIND__KIND_DEVICE, dev->id);
		t.device->elapsed_us = r->interval_ms * 1000ull;
		t.device->busy_us =
			sds_queue_report(&dev->queue, sds_store_busy_ns(dev->store), charge, &t) /
			1000;
	}
	ash_htab_done(&t.volumes);
}

Pb__IoReport *sds_iostat_report_begin(struct sds *s, uint64_t now)
{
	struct sds_iostat *io = &s->iostat;
	Pb__IoReport *r = &io->report;
	size_t total;

	if (now < io->due_ns)
		return NULL;
	io->reports++;
	pb__io_report__init(r);
	r->interval_ms = (now - (io->reported_ns ? io->reported_ns : s->start_ns)) / MS;
	r->counters = ash_iostat_list(&io->deltas, &total);
	for (size_t i = 0; i < total; i++) {
		Pb__IoCounter *c = r->counters[i];

		if (c->ops || c->errors)
			r->counters[r->n_counters++] = c;
		else if (io->reports % REPORTS_PER_SWEEP == 0)
			ash_iostat_remove(&io->deltas, c);
	}
	report_disk_time(s, r);
	io->reported_ns = now;
	io->due_ns = now + (1 + r->n_counters / COUNTERS_PER_SECOND) * SEC;
	return r;
}

void sds_iostat_report_end(struct sds *s)
{
	Pb__IoReport *r = &s->iostat.report;

	for (size_t i = 0; i < r->n_counters; i++)
		if (r->counters[i]->op == PB__IO_OP__IO_DISK_TIME)
			free(r->counters[i]);
		else
			ash_iostat_reset(r->counters[i]);
	free(r->counters);
	pb__io_report__init(r);
}
