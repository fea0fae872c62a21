// SPDX-License-Identifier: MIT
/* Reed-Solomon coding of shards, with ISA-L's Cauchy matrix. The matrix is part of the format. */
#include <assert.h>
#include <errno.h>
#include <isa-l/erasure_code.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/crc.h"
#include "sds/core/shard/codec_int.h"

#define TABLE_BYTES 32u /* per coefficient */
#define STRIP_BYTES (16u * 1024u)
_Static_assert(STRIP_BYTES <= FRAME_DATA_BYTES / SHARD_PARITY_MAX, "strips fit the scratch memory");

/* Computes the shards at @to from the k at @from. */
struct transform {
	unsigned k, count;
	uint8_t from[SDS_STUB_SHARDS], to[SHARD_PARITY_MAX];
	uint8_t tables[SDS_STUB_SHARDS * SHARD_PARITY_MAX * TABLE_BYTES];
};

static void plan_encoding(struct transform *t, const struct sds_stub *stub)
{
	uint8_t matrix[SDS_STUB_SHARDS * SDS_STUB_SHARDS];
	size_t k = stub->k;

	t->k = stub->k;
	t->count = stub->m;
	for (unsigned i = 0; i < k; i++)
		t->from[i] = (uint8_t)i;
	for (unsigned i = 0; i < stub->m; i++)
		t->to[i] = (uint8_t)(k + i);
	gf_gen_cauchy1_matrix(matrix, stub->k + stub->m, stub->k);
	ec_init_tables(stub->k, stub->m, matrix + k * k, t->tables);
}

static void plan_decoding(struct transform *t, const struct sds_stub *stub, unsigned have)
{
	uint8_t matrix[SDS_STUB_SHARDS * SDS_STUB_SHARDS], rows[sizeof(matrix)];
	uint8_t inverse[sizeof(matrix)];
	size_t k = stub->k, sources = 0;
	int singular;

	gf_gen_cauchy1_matrix(matrix, stub->k + stub->m, stub->k);
	for (unsigned i = 0; i < k + stub->m && sources < k; i++) {
		if (!(have >> i & 1))
			continue;
		memcpy(rows + sources * k, matrix + i * k, k);
		t->from[sources++] = (uint8_t)i;
	}
	assert(sources == k);
	singular = gf_invert_matrix(rows, inverse, stub->k);
	assert(!singular);
	t->k = stub->k;
	t->count = 0;
	for (unsigned i = 0; i < k; i++) {
		if (have >> i & 1)
			continue;
		memcpy(rows + t->count * k, inverse + i * k, k);
		t->to[t->count++] = (uint8_t)i;
	}
	ec_init_tables(stub->k, (int)t->count, rows, t->tables);
}

/* @strips: NULL to write in place; otherwise the results go there, STRIP_BYTES apart. */
static void run(struct transform *t, uint8_t *area, size_t bytes, struct shard_span span,
		uint8_t *strips)
{
	uint8_t *from[SDS_STUB_SHARDS], *to[SHARD_PARITY_MAX];

	if (!t->count)
		return;
	for (unsigned i = 0; i < t->k; i++)
		from[i] = area + t->from[i] * bytes + span.begin;
	for (size_t i = 0; i < t->count; i++)
		to[i] = strips ? strips + i * STRIP_BYTES : area + t->to[i] * bytes + span.begin;
	ec_encode_data((int)(span.end - span.begin), (int)t->k, (int)t->count, t->tables, from, to);
}

uint32_t parity_encode(const struct sds_stub *stub, uint8_t *area)
{
	unsigned shards = stub->k + stub->m;
	uint32_t bytes = shard_bytes(stub);
	ash_le32 sums[SDS_STUB_SHARDS];
	struct transform t;

	if (stub->k > 1) {
		plan_encoding(&t, stub);
		run(&t, area, bytes, (struct shard_span){0, bytes}, NULL);
	}
	for (unsigned i = 0; i < shards; i++)
		sums[i] = i && stub->k == 1
				  ? sums[0]
				  : ash_put32(ash_crc32c(area + shard_offset(stub, i), bytes));
	return ash_crc32c(sums, shards * sizeof(sums[0]));
}

static bool reproduces(const struct sds_stub *stub, uint8_t *area, unsigned have, uint8_t *scratch)
{
	uint32_t bytes = shard_bytes(stub);
	struct transform t;

	plan_decoding(&t, stub, have);
	for (uint32_t at = 0; at < bytes; at += STRIP_BYTES) {
		uint32_t length = MIN(STRIP_BYTES, bytes - at);

		run(&t, area, bytes, (struct shard_span){at, at + length}, scratch);
		for (size_t i = 0; i < t.count; i++)
			if (memcmp(scratch + i * STRIP_BYTES, area + (size_t)t.to[i] * bytes + at,
				   length) != 0)
				return false;
	}
	return true;
}

bool parity_verify(const struct sds_stub *stub, uint8_t *area, uint8_t *scratch)
{
	unsigned lost = MIN(stub->k, stub->m), group = (1u << lost) - 1;
	unsigned data = ((1u << stub->k) - 1) & ~group;

	for (unsigned first = 0; stub->k > 1 && first + lost <= stub->m; first++)
		if (!reproduces(stub, area, data | group << (stub->k + first), scratch))
			return false;
	return true;
}

void shard_recover(const struct sds_stub *stub, uint8_t *area, unsigned have, uint32_t bytes)
{
	struct transform t;

	if (stub->k == 1)
		return;
	plan_decoding(&t, stub, have);
	run(&t, area, bytes, (struct shard_span){0, bytes}, NULL);
}

int shard_rebuild(const struct sds_stub *stub, uint8_t *area, unsigned have)
{
	shard_recover(stub, area, have, shard_bytes(stub));
	return parity_encode(stub, area) == stub->checksum ? 0 : -EBADMSG;
}
