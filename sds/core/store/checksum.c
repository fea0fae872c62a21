// SPDX-License-Identifier: MIT
#include "sds/core/store/checksum.h"

#include <assert.h>
#include <endian.h>
#include <string.h>

/* One vector of AVX2, or two of SSE2 or NEON. */
typedef uint32_t words __attribute__((vector_size(32)));

#define LANES (sizeof(words) / sizeof(uint32_t))
#define SUMS 4U /* independent, so that no addition waits for the last */
#define STRIDE_BYTES 1024U

static inline __attribute__((always_inline)) void add_words(words *sum, const uint8_t *data)
{
	words next;

	memcpy(&next, data, sizeof(next));
#if __BYTE_ORDER != __LITTLE_ENDIAN
	for (size_t i = 0; i < LANES; i++)
		next[i] = le32toh(next[i]);
#endif
	*sum += next;
}

static inline __attribute__((always_inline)) uint32_t sum_words(const uint8_t *data, size_t bytes)
{
	words sums[SUMS] = {0}, all;
	uint32_t sum = 0;

	for (const uint8_t *at = data; at < data + bytes; at += STRIDE_BYTES) {
#pragma GCC unroll 32
		for (size_t i = 0; i < STRIDE_BYTES / sizeof(words); i++)
			add_words(&sums[i % SUMS], at + i * sizeof(words));
	}
	all = sums[0] + sums[1] + sums[2] + sums[3];
	for (size_t i = 0; i < LANES; i++)
		sum += all[i];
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
