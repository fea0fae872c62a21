// SPDX-License-Identifier: MIT
/* Stubs and shards as table entries, and stubs as bytes. Pure. */
#include <errno.h>
#include <string.h>

#include "sds/core/store/sealing/store_seal.h"
#include "sds/core/store/store_format.h"

/* ------------------------------------------------------------ stubs */

struct wire_stub {
	ash_le64 visible[SDS_BITMAP_WORDS], seal;
	ash_le32 checksum;
	ash_le16 device[SDS_STUB_SHARDS];
	uint8_t frame_sectors[SDS_STUB_FRAMES];
	uint8_t k, m, codec, flags;
	ash_le32 reserved;
};
_Static_assert(sizeof(struct wire_stub) == SDS_STUB_BYTES, "stub size is protocol");
_Static_assert(sizeof(struct sds_stub) == SDS_STUB_BYTES, "a stub has no padding");

bool sds_stub_valid(const struct sds_stub *stub)
{
	unsigned shards = stub->k + stub->m;
	uint64_t visible = 0;

	for (unsigned i = 0; i < SDS_BITMAP_WORDS; i++)
		visible |= stub->visible[i];
	for (unsigned i = shards; i < SDS_STUB_SHARDS; i++)
		if (stub->device[i])
			return false;
	return visible && stub->seal && stub->k && shards <= SDS_STUB_SHARDS && !stub->reserved;
}

void sds_stub_encode(const struct sds_stub *stub, uint8_t out[SDS_STUB_BYTES])
{
	struct wire_stub w = {.seal = ash_put64(stub->seal),
			      .checksum = ash_put32(stub->checksum),
			      .k = stub->k,
			      .m = stub->m,
			      .codec = stub->codec,
			      .flags = stub->flags};

	for (unsigned i = 0; i < SDS_BITMAP_WORDS; i++)
		w.visible[i] = ash_put64(stub->visible[i]);
	for (unsigned i = 0; i < SDS_STUB_SHARDS; i++)
		w.device[i] = ash_put16(stub->device[i]);
	memcpy(w.frame_sectors, stub->frame_sectors, SDS_STUB_FRAMES);
	memcpy(out, &w, sizeof(w));
}

int sds_stub_decode(const uint8_t in[SDS_STUB_BYTES], struct sds_stub *ret_stub)
{
	struct sds_stub stub;
	struct wire_stub w;

	memcpy(&w, in, sizeof(w));
	stub = (struct sds_stub){.seal = ash_get64(w.seal),
				 .checksum = ash_get32(w.checksum),
				 .k = w.k,
				 .m = w.m,
				 .codec = w.codec,
				 .flags = w.flags,
				 .reserved = ash_get32(w.reserved)};
	for (unsigned i = 0; i < SDS_BITMAP_WORDS; i++)
		stub.visible[i] = ash_get64(w.visible[i]);
	for (unsigned i = 0; i < SDS_STUB_SHARDS; i++)
		stub.device[i] = ash_get16(w.device[i]);
	memcpy(stub.frame_sectors, w.frame_sectors, SDS_STUB_FRAMES);
	if (!sds_stub_valid(&stub))
		return -EBADMSG;
	*ret_stub = stub;
	return 0;
}

void sds_stub_to_entry(const struct sds_stub *stub, struct sds_entry *e)
{
	memcpy(e->lo, stub->visible, sizeof(e->lo));
	memset(e->hi, 0, sizeof(e->hi));
	for (unsigned i = 0; i < SDS_STUB_FRAMES; i++)
		e->hi[i / 8] |= (uint64_t)stub->frame_sectors[i] << (i % 8 * 8);
	for (unsigned i = 0; i < 8; i++)
		e->hi[2 + i / 4] |= (uint64_t)stub->device[i] << (i % 4 * 16);
	e->birth = stub->seal;
	e->distrust =
		stub->device[8] | (uint64_t)stub->device[9] << 16 | (uint64_t)stub->checksum << 32;
	e->intact = stub->k | (uint32_t)stub->m << 8 | (uint32_t)stub->codec << 16 |
		    (uint32_t)stub->flags << 24;
	e->flags |= SDS_EXT_STUB;
}

void sds_stub_from_entry(const struct sds_entry *e, struct sds_stub *stub)
{
	*stub = (struct sds_stub){.seal = e->birth,
				  .checksum = (uint32_t)(e->distrust >> 32),
				  .device[8] = (uint16_t)e->distrust,
				  .device[9] = (uint16_t)(e->distrust >> 16),
				  .k = (uint8_t)e->intact,
				  .m = (uint8_t)(e->intact >> 8),
				  .codec = (uint8_t)(e->intact >> 16),
				  .flags = (uint8_t)(e->intact >> 24)};
	memcpy(stub->visible, e->lo, sizeof(e->lo));
	for (unsigned i = 0; i < SDS_STUB_FRAMES; i++)
		stub->frame_sectors[i] = (uint8_t)(e->hi[i / 8] >> (i % 8 * 8));
	for (unsigned i = 0; i < 8; i++)
		stub->device[i] = (uint16_t)(e->hi[2 + i / 4] >> (i % 4 * 16));
}

/* ------------------------------------------------------------ shards */

void sds_shard_set_runs(struct sds_shard *shard, const struct sds_run run[2])
{
	for (unsigned i = 0; i < 2; i++) {
		shard->ext[i] = run[i].ext;
		shard->first[i] = (uint8_t)run[i].first;
	}
	shard->second_blocks = (uint8_t)run[1].blocks;
	shard->lost = !run[0].blocks;
}

void sds_shard_to_entry(const struct sds_shard *shard, struct sds_entry *e)
{
	struct sds_run run[2];

	*e = (struct sds_entry){0};
	if (!shard->seal)
		return;
	e->flags = SDS_EXT_SHARD;
	e->node = shard->layer;
	e->chunk = shard->chunk;
	e->stamp = shard->gen;
	e->birth = shard->seal;
	e->clean = shard->checksum;
	e->intact = shard->blocks | (uint32_t)shard->position << 16;
	sds_shard_runs(shard, run);
	for (unsigned i = 0; i < 2; i++)
		e->lo[i] =
			run[i].ext | (uint64_t)run[i].first << 32 | (uint64_t)run[i].blocks << 48;
}

static bool runs_valid(const struct sds_run run[2], unsigned blocks)
{
	for (unsigned i = 0; i < 2; i++)
		if (run[i].first + run[i].blocks > (int)ASH_CHUNK_BLOCKS ||
		    (!run[i].blocks && (run[i].ext || run[i].first)))
			return false;
	if (!run[0].blocks)
		return !run[1].blocks;
	if (run[1].blocks >= ASH_CHUNK_BLOCKS || (run[1].blocks && run[0].ext == run[1].ext))
		return false;
	return run[0].blocks + run[1].blocks == (int)blocks;
}

int sds_shard_from_entry(const struct sds_entry *e, struct sds_shard *ret_shard)
{
	unsigned blocks = e->intact & 0xffff, position = e->intact >> 16;
	struct sds_run run[2];

	if (!e->flags) {
		*ret_shard = (struct sds_shard){0};
		return 0;
	}
	for (unsigned i = 0; i < 2; i++)
		run[i] = (struct sds_run){(uint32_t)e->lo[i], (uint16_t)(e->lo[i] >> 32),
					  (uint16_t)(e->lo[i] >> 48)};
	if (e->flags != SDS_EXT_SHARD || sds_is_twin(e->node) || e->chunk > UINT32_MAX ||
	    !e->birth || !blocks || blocks > SDS_SHARD_BLOCKS_MAX || position >= SDS_STUB_SHARDS ||
	    !runs_valid(run, blocks))
		return -EBADMSG;
	*ret_shard = (struct sds_shard){.layer = e->node,
					.seal = e->birth,
					.gen = e->stamp,
					.chunk = (uint32_t)e->chunk,
					.checksum = e->clean,
					.blocks = blocks & 0x1ff,
					.position = position & 0xf};
	sds_shard_set_runs(ret_shard, run);
	return 0;
}
