// SPDX-License-Identifier: MIT
#include "sds/core/op/stub_detail.h"

#include <string.h>

#include "common/base/bitmap.h"
#include "sds/core/op/op.h"
#include "sds/core/store/evidence.h"

struct stub_detail stub_detail_of(const struct sds_store *store, uint64_t twin, uint64_t chunk)
{
	struct ash_blockhash hash = op_stub_hash(store, twin, chunk);
	uint64_t overlay[STUB_DETAIL_WORDS] = {0}, zeros[STUB_DETAIL_WORDS] = {0};
	struct stub_detail detail = {0};
	uint8_t state[ASH_CHUNK_BLOCKS];
	struct sds_stub stub;

	if (sds_store_stub(store, twin, chunk, &stub))
		sds_stub_encode(&stub, detail.stub);
	if (sds_store_states(store, sds_twin_layer(twin), chunk, 0, ASH_CHUNK_BLOCKS, state))
		for (unsigned b = 0; b < ASH_CHUNK_BLOCKS; b++)
			if (state[b] != ASH_BLK_INHERIT)
				ash_bit_set(state[b] == ASH_BLK_ZERO ? zeros : overlay, b);
	detail.was_clean = ash_put64(sds_store_was_clean(store));
	ash_blockhash_encode(&hash, &detail.hash);
	for (unsigned w = 0; w < STUB_DETAIL_WORDS; w++) {
		detail.overlay[w] = ash_put64(overlay[w]);
		detail.zeros[w] = ash_put64(zeros[w]);
	}
	return detail;
}

struct sds_stub stub_detail_stub(const struct stub_detail *detail)
{
	struct sds_stub stub;

	return sds_stub_decode(detail->stub, &stub) ? (struct sds_stub){0} : stub;
}

/*
 * A reseal changes only the blocks of the overlay, which stays until every replica has the new
 * stub. Without that overlay, a recode looks like a write that was sealed and stripped on one side.
 */
static bool encode_same_data(const struct stub_detail *here, const struct stub_detail *there)
{
	uint64_t any = 0, stripped = 0;

	for (unsigned w = 0; w < STUB_DETAIL_WORDS; w++) {
		any |= ash_get64(here->overlay[w]);
		stripped |= ash_get64(here->overlay[w]) & ~ash_get64(there->overlay[w]);
	}
	return stub_detail_stub(here).seal == stub_detail_stub(there).seal || (any && !stripped);
}

void stub_detail_compare(const struct stub_detail *here, const void *reply, size_t bytes,
			 uint64_t ret_blocks[STUB_DETAIL_WORDS])
{
	struct sds_stub own = stub_detail_stub(here), other;
	struct stub_detail there;
	bool same;

	if (bytes != sizeof(there)) {
		same = bytes == sizeof(here->hash) && !memcmp(reply, &here->hash, bytes);
		memset(ret_blocks, same ? 0 : 0xff, ASH_CHUNK_BLOCKS / 8);
		return;
	}
	memcpy(&there, reply, sizeof(there));
	other = stub_detail_stub(&there);
	same = encode_same_data(here, &there);
	for (unsigned w = 0; w < STUB_DETAIL_WORDS; w++) {
		uint64_t mine = own.visible[w], theirs = other.visible[w];

		ret_blocks[w] =
			(same ? mine ^ theirs : mine | theirs) & ~ash_get64(there.overlay[w]);
	}
}
