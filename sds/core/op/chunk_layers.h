/* SPDX-License-Identifier: MIT */
/* Lists the layers and stubs that a device has of one chunk, for ASH_OP_LAYERS. */
#ifndef ASHLAR_SDS_CORE_OP_CHUNK_LAYERS_H
#define ASHLAR_SDS_CORE_OP_CHUNK_LAYERS_H

#include "sds/core/pg/pg.h"

struct sds_op;

/* All of the chunk, in every layer of the vtree of @node. */
struct sds_chunk_use chunk_use_whole(const struct sds *s, uint64_t node, uint64_t chunk);
/* What a client's request to @vol reads or changes. */
struct sds_chunk_use chunk_use_of_request(const struct sds_op *op,
					  const struct ash_map_volume *vol);
/* Widens @use to its vtree if its layer has been removed. Return: false if nothing is left. */
bool chunk_use_resolve(struct sds *s, struct sds_chunk_use *use);

/* The newest layer of @use that is older than @above, which is UINT64_MAX at first; 0 = none. */
uint64_t chunk_layers_next(struct sds *s, const struct sds_chunk_use *use, uint64_t above);
/* The map's layers have changed, or the SDS is freed. */
void chunk_layers_forget(struct sds *s);
/* Answers an ASH_OP_LAYERS. */
void chunk_layers_serve(struct sds_op *op);

#endif
