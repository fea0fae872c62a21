// SPDX-License-Identifier: MIT
#include "common/base/size.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/units.h"

int ash_size_parse(const char *text, uint64_t *ret_bytes)
{
	struct ash_quantity q;
	int err = ash_quantity_parse(text, ASH_UNIT_BYTES, &q);

	if (err || q.rounded)
		return err ? err : -EINVAL;
	*ret_bytes = q.value;
	return 0;
}

static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};

const char *ash_size_format(uint64_t bytes, char *buf, size_t room)
{
	unsigned u = 0, tenths;
	uint64_t whole = bytes, unit = 1;

	while (whole >= 1024 && u < 6) {
		whole /= 1024;
		unit *= 1024;
		u++;
	}
	/* 1023.96 MiB must not print as 1024.0 MiB: round down. */
	tenths = (unsigned)((unsigned __int128)(bytes % unit) * 10 / unit);
	if (tenths)
		snprintf(buf, room, "%llu.%u %s", (unsigned long long)whole, tenths, units[u]);
	else
		snprintf(buf, room, "%llu %s", (unsigned long long)whole, units[u]);
	return buf;
}

const char *ash_size_exact(uint64_t bytes, char *buf, size_t room)
{
	uint64_t shown;
	unsigned u = 0;

	ash_size_format(bytes, buf, room);
	if (!ash_size_parse(buf, &shown) && shown == bytes)
		return buf;
	while (bytes % 1024 == 0 && u < 6) {
		bytes /= 1024;
		u++;
	}
	snprintf(buf, room, "%llu %s", (unsigned long long)bytes, units[u]);
	return buf;
}

int ash_u64_parse(const char *text, uint64_t min, uint64_t max, uint64_t *ret_value)
{
	unsigned long long v;
	char *end;

	if (!isdigit((unsigned char)*text))
		return -EINVAL;
	errno = 0;
	v = strtoull(text, &end, 10);
	if (*end != '\0')
		return -EINVAL;
	if (errno == ERANGE || v < min || v > max)
		return -ERANGE;
	*ret_value = v;
	return 0;
}
