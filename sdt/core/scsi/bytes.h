/* SPDX-License-Identifier: MIT */
/* The big-endian fields of SCSI and iSCSI. @bytes is at most 8, and usually a constant. */
#ifndef ASHLAR_SDT_CORE_SCSI_BYTES_H
#define ASHLAR_SDT_CORE_SCSI_BYTES_H

#include <endian.h>
#include <stdint.h>
#include <string.h>

static inline uint64_t be_get(const uint8_t *field, unsigned bytes)
{
	uint64_t value = 0;

	memcpy(&value, field, bytes);
	return be64toh(value) >> (64 - 8 * bytes);
}

static inline uint32_t be_get32(const uint8_t *field)
{
	return (uint32_t)be_get(field, 4);
}

static inline void be_put(uint8_t *field, unsigned bytes, uint64_t value)
{
	value = htobe64(value << (64 - 8 * bytes));
	memcpy(field, &value, bytes);
}

#endif
