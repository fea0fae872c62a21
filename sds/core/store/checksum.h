/* SPDX-License-Identifier: MIT */
/*
 * Stored checksums of data. All blocks that end in their own CRC32C, as ext4's superblocks and
 * extent blocks do, have the same CRC32C, so that alone cannot tell one from an older version or
 * from another volume's. A tagged checksum is the CRC32C, XORed with the sum of the data's words.
 * The wire carries plain CRC32Cs, and checksums from before `ashlar system upgrade` are plain too.
 */
#ifndef ASHLAR_SDS_CORE_STORE_CHECKSUM_H
#define ASHLAR_SDS_CORE_STORE_CHECKSUM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/crc.h"
#include "common/shared/wire_codec.h"

/* @crc: the CRC32C of @data. @bytes: whole blocks. Zeros keep their CRC32C. */
uint32_t sds_checksum_tagged(uint32_t crc, const uint8_t *data, size_t bytes);

/* Whether @stored is a plain or a tagged checksum of @data, whose CRC32C is @crc. */
static inline bool sds_checksum_matches(uint32_t stored, uint32_t crc, const uint8_t *data,
					size_t bytes)
{
	return stored == crc || stored == sds_checksum_tagged(crc, data, bytes);
}

static inline bool sds_block_matches(uint32_t stored, const uint8_t *block)
{
	return sds_checksum_matches(stored, ash_crc32c(block, ASH_BLOCK_BYTES), block,
				    ASH_BLOCK_BYTES);
}

#endif
