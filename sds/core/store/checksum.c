// SPDX-License-Identifier: MIT
#include "sds/core/store/checksum.h"

#include <assert.h>
#include <endian.h>
#include <string.h>

#define LANES 32U /* four independent vectors of AVX2 */

static inline __attribute__((always_inline)) uint32_t sum_words(const uint8_t *data, size_t bytes)
{
	uint32_t lane[LANES] = {0}, sum = 0;

	for (size_t at = 0; at < bytes; at += sizeof(lane)) {
#pragma GCC unroll 32
		for (size_t i = 0; i < LANES; i++) {
			uint32_t word;

			memcpy(&word, data + at + i * sizeof(word), sizeof(word));
			lane[i] += le32toh(word);
		}
	}
	for (size_t i = 0; i < LANES; i++)
		sum += lane[i];
	return sum;
}

#ifdef __x86_64__
__attribute__((target("avx2"))) static uint32_t sum_words_avx2(const uint8_t *data, size_t bytes)
{
	return sum_words(data, bytes);
}
#endif

uint32_t sds_checksum_tagged(uint32_t crc, const uint8_t *data, size_t bytes)
{
	assert(bytes % ASH_BLOCK_BYTES == 0);
#ifdef __x86_64__
	if (__builtin_cpu_supports("avx2"))
		return crc ^ sum_words_avx2(data, bytes);
#endif
	return crc ^ sum_words(data, bytes);
}
