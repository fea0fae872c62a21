// SPDX-License-Identifier: MIT
/* Services of the reactor context that every layer uses. */
#include <stdarg.h>
#include <stdio.h>

#include "sds/core/base/context.h"

void sds_trace(struct sds *s, int level, const char *fmt, ...)
{
	char line[512];
	va_list args;

	va_start(args, fmt);
	vsnprintf(line, sizeof(line), fmt, args);
	va_end(args);
	s->port->trace(s->port, level, line);
}

uint64_t sds_place_version(const struct sds *s)
{
	uint64_t version = ash_map_place_version(s->map);

	return s->row_gen > version ? s->row_gen : version;
}

void mdm_want_map(struct sds *s)
{
	s->map_wanted = true;
}

uint64_t dev_deadline_ns(const struct sds *s)
{
	uint32_t ms = ash_map_op_deadline_ms(s->map);

	return (ms ? ms : 2000) * MS;
}
