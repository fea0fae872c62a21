/* SPDX-License-Identifier: MIT */
/* Short-hands for shards in the store's unit tests; include after cmocka.h. */
#ifndef ASHLAR_TESTS_UNIT_SDS_STORE_SHARD_CASES_H
#define ASHLAR_TESTS_UNIT_SDS_STORE_SHARD_CASES_H

#include "common/base/crc.h"
#include "tests/unit/sds/store_rig.h"

#define SHARD_RUNNING 1

struct shard_call {
	struct sds_shard_op op;
	int status;
	_Alignas(ASH_BLOCK_BYTES) uint8_t data[SDS_SHARD_BLOCKS_MAX * ASH_BLOCK_BYTES];
};

static struct shard_call shard_call; /* of the helpers that wait */

/* Shards with even and odd numbers are of two layers. */
static inline struct sds_shard_key shard_key(unsigned number)
{
	return (struct sds_shard_key){
		.layer = 10 + number % 2, .chunk = number, .seal = 77, .position = 5};
}

static inline void shard_call_done(struct sds_shard_op *op, int status)
{
	ash_container_of(op, struct shard_call, op)->status = status;
}

/* A put's blocks are filled with @tag, @tag + 1 and so on. */
static inline void shard_prepare(struct shard_call *c, unsigned kind, unsigned number,
				 unsigned blocks, uint8_t tag)
{
	c->status = SHARD_RUNNING;
	c->op = (struct sds_shard_op){.kind = (uint8_t)kind,
				      .key = shard_key(number),
				      .blocks = (uint16_t)blocks,
				      .gen = 1,
				      .data = c->data,
				      .buf_index = -1,
				      .done = shard_call_done};
	for (size_t i = 0; i < blocks && kind == SDS_SHARD_PUT; i++)
		memset(c->data + i * ASH_BLOCK_BYTES, (uint8_t)(tag + i), ASH_BLOCK_BYTES);
	if (kind == SDS_SHARD_PUT)
		c->op.checksum = ash_crc32c(c->data, (size_t)blocks * ASH_BLOCK_BYTES);
}

static inline int shard_wait(struct rig *r, const struct shard_call *c)
{
	while (c->status == SHARD_RUNNING)
		assert_true(simworld_step(&r->w));
	return c->status;
}

static inline int shard_run(struct rig *r)
{
	sds_store_shard_submit(r->store, &shard_call.op);
	return shard_wait(r, &shard_call);
}

static inline int shard_put(struct rig *r, unsigned number, unsigned blocks, uint8_t tag)
{
	shard_prepare(&shard_call, SDS_SHARD_PUT, number, blocks, tag);
	shard_call.op.gen = r->gen;
	shard_call.op.all = r->all;
	return shard_run(r);
}

static inline int shard_free(struct rig *r, unsigned number, uint16_t doubt)
{
	shard_prepare(&shard_call, SDS_SHARD_FREE, number, 0, 0);
	shard_call.op.doubt = doubt;
	return shard_run(r);
}

/* Return: the tag of its put, or -errno. */
static inline int shard_get(struct rig *r, unsigned number, unsigned first, unsigned blocks)
{
	const uint8_t *data = shard_call.data;

	shard_prepare(&shard_call, SDS_SHARD_READ, number, blocks, 0);
	shard_call.op.first_block = (uint16_t)first;
	if (shard_run(r))
		return shard_call.status;
	for (size_t i = 0; i < blocks; i++)
		assert_int_equal(data[(i + 1) * ASH_BLOCK_BYTES - 1], (uint8_t)(data[0] + i));
	return (uint8_t)(data[0] - first);
}

static inline uint64_t shard_offset(const struct rig *r, unsigned number, unsigned block)
{
	struct sds_shard_key key = shard_key(number);
	uint64_t offset = 0;

	assert_true(sds_store_shard_offset(r->store, &key, block, &offset));
	return offset;
}

static inline struct sds_shard_info shard_info(const struct rig *r, unsigned number)
{
	struct sds_shard_key key = shard_key(number);
	struct sds_shard_info info;

	assert_true(sds_store_shard_lookup(r->store, &key, &info));
	return info;
}

static inline struct sds_seal_stats seal_stats(const struct rig *r)
{
	struct sds_seal_stats st;

	sds_store_seal_stats(r->store, &st);
	return st;
}

#endif
