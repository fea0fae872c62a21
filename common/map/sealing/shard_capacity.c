// SPDX-License-Identifier: MIT
#include "common/map/sealing/shard_capacity.h"

#include <stdlib.h>
#include <sys/param.h>

#define ROUNDING_BYTES 4096 /* more than the searches lose */

/* Sorted servers, of which those in the fault unit @lost do not count. */
struct servers {
	const struct ash_shard_server *first, *end;
	uint64_t lost;
};

static int by_place(const void *a, const void *b)
{
	const struct ash_shard_server *x = a, *y = b;

	if (x->site != y->site)
		return x->site < y->site ? -1 : 1;
	return (x->unit > y->unit) - (x->unit < y->unit);
}

void ash_shard_servers_sort(struct ash_shard_server *servers, size_t count)
{
	qsort(servers, count, sizeof(*servers), by_place);
}

static uint64_t raw_bytes(struct servers all)
{
	uint64_t raw = 0;

	for (const struct ash_shard_server *at = all.first; at < all.end; at++)
		raw += at->unit == all.lost ? 0 : at->bytes;
	return raw;
}

/* Whether the servers hold @bytes for each position of the code. */
static bool holds_positions(const struct ash_sealing *s, struct servers all, uint64_t bytes)
{
	uint64_t in_unit = 0, in_site = 0, total = 0;

	for (const struct ash_shard_server *at = all.first; at < all.end; at++) {
		in_unit += at->unit == all.lost ? 0 : MIN(at->bytes, bytes);
		if (at + 1 < all.end && at[1].unit == at->unit)
			continue;
		in_site += MIN(in_unit, s->shards_per_fault_set * bytes);
		in_unit = 0;
		if (at + 1 < all.end && at[1].site == at->site)
			continue;
		total += s->shards_per_site ? MIN(in_site, s->shards_per_site * bytes) : in_site;
		in_site = 0;
	}
	return total >= (uint64_t)(s->data_shards + s->parity_shards) * bytes;
}

static uint64_t position_bytes(const struct ash_sealing *s, struct servers all)
{
	uint64_t low = 0, high = raw_bytes(all) / (s->data_shards + s->parity_shards) + 1;

	while (high - low > 1) {
		uint64_t middle = low + (high - low) / 2;

		*(holds_positions(s, all, middle) ? &low : &high) = middle;
	}
	return low;
}

uint64_t ash_shard_raw_limit(const struct ash_sealing *code, const struct ash_shard_server *servers,
			     size_t count)
{
	return position_bytes(code, (struct servers){servers, servers + count, 0}) *
	       (code->data_shards + code->parity_shards);
}

/* ---------------------------------------------------------------- the spare */

/* Raises @worst to what the loss of @rest.lost needs. @data: what the pool held before. */
static void assess_loss(const struct ash_sealing *code, struct servers rest, uint64_t data,
			struct ash_shard_spare *worst)
{
	struct ash_sealing after = *code;
	uint64_t position = 0, kept;
	uint32_t pct;

	while (after.data_shards && !(position = position_bytes(&after, rest)))
		after.data_shards--;
	kept = position * after.data_shards + ROUNDING_BYTES;
	if (!position || kept >= data)
		return;
	if (after.data_shards == code->data_shards &&
	    position * (after.data_shards + after.parity_shards) + ROUNDING_BYTES >=
		    raw_bytes(rest))
		return;
	pct = (uint32_t)howmany((data - kept) * 100, data);
	if (pct > worst->pct)
		*worst = (struct ash_shard_spare){pct, after.data_shards < code->data_shards};
}

struct unit {
	uint64_t id, bytes;
	size_t servers;
};

/* At each site, the largest unit takes the most space, and the one with most servers most places.
 */
struct ash_shard_spare ash_shard_spare_needed(const struct ash_sealing *code,
					      const struct ash_shard_server *servers, size_t count)
{
	const struct ash_shard_server *end = servers + count;
	uint64_t data = position_bytes(code, (struct servers){servers, end, 0}) * code->data_shards;
	struct unit unit = {0}, largest = {0}, widest = {0};
	struct ash_shard_spare worst = {0};

	for (const struct ash_shard_server *at = servers; at < end; at++) {
		unit = (struct unit){at->unit, unit.bytes + at->bytes, unit.servers + 1};
		if (at + 1 < end && at[1].unit == at->unit)
			continue;
		largest = unit.bytes > largest.bytes ? unit : largest;
		if (unit.servers > widest.servers ||
		    (unit.servers == widest.servers && unit.bytes > widest.bytes))
			widest = unit;
		unit = (struct unit){0};
		if (at + 1 < end && (at[1].site == at->site || !code->shards_per_site))
			continue;
		assess_loss(code, (struct servers){servers, end, largest.id}, data, &worst);
		if (widest.id != largest.id)
			assess_loss(code, (struct servers){servers, end, widest.id}, data, &worst);
		largest = widest = (struct unit){0};
	}
	return worst;
}
