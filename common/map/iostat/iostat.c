// SPDX-License-Identifier: MIT
#include "common/map/iostat/iostat.h"

#include <string.h>

#include "common/base/clean.h"

#define KEYS_PER_OBJECT (PB__IO_OP__IO_DISK_TIME + 1)

struct entry {
	Pb__IoCounter counter; /* first, so that freeing it frees the entry */
	uint64_t buckets[ASH_IOSTAT_BUCKETS];
};

static uint64_t key_of(uint64_t id, Pb__IoOp op)
{
	return id * KEYS_PER_OBJECT + op;
}

Pb__IoCounter *ash_iostat_get(struct ash_iostat *t, Pb__Kind kind, uint64_t id, Pb__IoOp op)
{
	struct entry *e = ash_htab_get(&t->counters, key_of(id, op));

	if (e)
		return &e->counter;
	e = ash_xcalloc(1, sizeof(*e));
	pb__io_counter__init(&e->counter);
	e->counter.kind = kind;
	e->counter.id = id;
	e->counter.op = op;
	e->counter.buckets = e->buckets;
	e->counter.n_buckets = op == PB__IO_OP__IO_DISK_TIME ? 0 : ASH_IOSTAT_BUCKETS;
	if (ash_htab_put(&t->counters, key_of(id, op), e))
		abort();
	return &e->counter;
}

const Pb__IoCounter *ash_iostat_find(const struct ash_iostat *t, uint64_t id, Pb__IoOp op)
{
	static const Pb__IoCounter zero = PB__IO_COUNTER__INIT;
	const struct entry *e = ash_htab_get(&t->counters, key_of(id, op));

	return e ? &e->counter : &zero;
}

void ash_iostat_load(struct ash_iostat *t, Pb__IoCounter *const *list, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		const Pb__IoCounter *c = list[i];

		if ((unsigned)c->op < KEYS_PER_OBJECT)
			ash_iostat_add(ash_iostat_get(t, c->kind, c->id, c->op), c, 1000);
	}
}

Pb__IoCounter **ash_iostat_list(const struct ash_iostat *t, size_t *ret_count)
{
	Pb__IoCounter **list = ash_xcalloc(t->counters.count + 1, sizeof(*list));
	size_t cursor = 0;

	for (size_t i = 0; i < t->counters.count; i++)
		list[i] = ash_htab_next(&t->counters, &cursor, NULL);
	*ret_count = t->counters.count;
	return list;
}

void ash_iostat_remove(struct ash_iostat *t, Pb__IoCounter *c)
{
	free(ash_htab_remove(&t->counters, key_of(c->id, c->op)));
}

void ash_iostat_done(struct ash_iostat *t)
{
	struct entry *e;

	for (size_t cursor = 0; (e = ash_htab_next(&t->counters, &cursor, NULL));)
		free(e);
	ash_htab_done(&t->counters);
	memset(t, 0, sizeof(*t));
}

void ash_iostat_record(Pb__IoCounter *c, uint64_t bytes, uint64_t latency_us)
{
	uint64_t steps = latency_us ? (latency_us - 1) / ash_iostat_bound_us(0) : 0;
	unsigned bucket = steps ? 64 - __builtin_clzll(steps) : 0;

	c->ops++;
	c->bytes += bytes;
	c->latency_us += latency_us;
	c->buckets[bucket < ASH_IOSTAT_BUCKETS ? bucket : ASH_IOSTAT_BUCKETS - 1]++;
}

static uint64_t per_second(uint64_t value, uint32_t interval_ms)
{
	return value / interval_ms * 1000 +
	       (value % interval_ms * 1000 + interval_ms / 2) / interval_ms;
}

void ash_iostat_add(Pb__IoCounter *c, const Pb__IoCounter *from, uint32_t interval_ms)
{
	if (from->op == PB__IO_OP__IO_DISK_TIME) {
		c->busy_us += per_second(from->busy_us, interval_ms);
		c->elapsed_us += per_second(from->elapsed_us, interval_ms);
		c->rebuild_us += per_second(from->rebuild_us, interval_ms);
		c->background_us += per_second(from->background_us, interval_ms);
		c->share_ppm += from->share_ppm;
		return;
	}
	c->ops += per_second(from->ops, interval_ms);
	c->bytes += per_second(from->bytes, interval_ms);
	c->latency_us += per_second(from->latency_us, interval_ms);
	c->errors += per_second(from->errors, interval_ms);
	c->host_ops += per_second(from->host_ops, interval_ms);
	c->site_ops += per_second(from->site_ops, interval_ms);
	c->secondary_ops += per_second(from->secondary_ops, interval_ms);
	c->throttled_ops += per_second(from->throttled_ops, interval_ms);
	c->guaranteed_ops += per_second(from->guaranteed_ops, interval_ms);
	c->missed_seconds += per_second(from->missed_seconds, interval_ms);
	for (size_t i = 0; i < from->n_buckets && i < ASH_IOSTAT_BUCKETS; i++)
		if (from->buckets[i])
			c->buckets[i] += per_second(from->buckets[i], interval_ms);
}

void ash_iostat_reset(Pb__IoCounter *c)
{
	c->ops = c->bytes = c->latency_us = c->errors = 0;
	c->host_ops = c->site_ops = c->secondary_ops = 0;
	c->throttled_ops = c->guaranteed_ops = c->missed_seconds = 0;
	memset(c->buckets, 0, c->n_buckets * sizeof(*c->buckets));
}

uint64_t ash_iostat_mean_us(const Pb__IoCounter *c)
{
	return c->ops ? c->latency_us / c->ops : 0;
}

uint64_t ash_iostat_p99_us(const Pb__IoCounter *c)
{
	uint64_t slower = 0;

	for (size_t i = c->n_buckets; i-- > 0;) {
		slower += c->buckets[i];
		if (slower > c->ops / 100)
			return ash_iostat_bound_us(i);
	}
	return 0;
}
