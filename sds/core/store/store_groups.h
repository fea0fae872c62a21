/* SPDX-License-Identifier: MIT */
/*
 * A store's chunks by placement group. The first listing builds the index in one pass over the
 * tables, at 4 bytes per entry. It then follows new chunks, until so many have come that it is
 * dropped.
 */
#ifndef ASHLAR_SDS_CORE_STORE_STORE_GROUPS_H
#define ASHLAR_SDS_CORE_STORE_STORE_GROUPS_H

#include "sds/core/store/store.h"

/* Zeroed memory is the start of a listing. */
struct sds_group_pos {
	uint32_t build; /* of the index; 0 before the first call, and after the last */
	uint32_t slot, at;
};

/**
 * struct sds_chunk_group - the chunks whose hash is @number modulo @count, a power of two.
 * @hash: Return: false if it is not known yet. The hash of a chunk must never change.
 */
struct sds_chunk_group {
	uint32_t number, count;
	bool (*hash)(const void *arg, uint64_t node, uint64_t chunk, uint32_t *ret_hash);
	const void *arg;
};

/**
 * sds_store_next_in_group() - the next chunk of a listing, in no order.
 * @look: the entries that it may still examine; counts down.
 *
 * Every chunk of the group that exists from the first call to the last is found, some repeatedly.
 * A few chunks of other groups may be among them.
 * Return: it has found one. Otherwise the listing is complete if @pos->build is 0.
 */
bool sds_store_next_in_group(struct sds_store *s, const struct sds_chunk_group *group,
			     struct sds_group_pos *pos, unsigned *look,
			     struct sds_chunk_info *ret_info);

#endif
