// SPDX-License-Identifier: MIT
/*
 * In the model a block's content is its first byte, and the rest is never copied or read. These
 * definitions replace the functions that read whole data blocks. Metadata is
 * checksummed with ash_crc32c(), which is the real one.
 */
#include "common/base/crc.h"
#include "common/base/hash.h"
#include "sds/core/store/checksum.h"

uint32_t sds_checksum_tagged(uint32_t crc, const uint8_t *data, size_t bytes)
{
	return crc;
}

uint32_t ash_crc32c_block(const uint8_t *block, bool more)
{
	return ash_crc32c_zero_block();
}

uint64_t ash_hash64(const void *data, size_t bytes)
{
	return 1 + (uint64_t) * (const uint8_t *)data;
}
