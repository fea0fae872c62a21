/* SPDX-License-Identifier: MIT */
/*
 * The namespaces of an NVMe disk, and the volumes of some RAID controllers, share a serial number.
 * An agent reports such siblings as SERIAL~SUFFIX, where the suffix is a hash of the WWID.
 */
#ifndef ASHLAR_COMMON_BASE_DISK_SERIAL_H
#define ASHLAR_COMMON_BASE_DISK_SERIAL_H

#include <stdbool.h>
#include <string.h>

#define ASH_SIBLING_FORMAT "~%08x"
#define ASH_SIBLING_BYTES 9

/* The length of @serial without a sibling's suffix. */
static inline size_t ash_disk_serial_stem(const char *serial)
{
	const char *mark = strrchr(serial, '~');

	return mark && strlen(mark) == ASH_SIBLING_BYTES ? (size_t)(mark - serial) : strlen(serial);
}

/* Orders serial numbers as strcmp() does, but siblings are equal. */
static inline int ash_disk_serial_compare(const char *a, const char *b)
{
	size_t m = ash_disk_serial_stem(a), n = ash_disk_serial_stem(b);

	return strncmp(a, b, m < n ? m : n) ?: (m > n) - (m < n);
}

/* A disk gains or loses its suffix as siblings come and go, so only two suffixes tell disks apart.
 */
static inline bool ash_disk_serial_may_match(const char *a, const char *b)
{
	return !ash_disk_serial_compare(a, b) && (strlen(a) != strlen(b) || !strcmp(a, b));
}

#endif
