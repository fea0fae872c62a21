// SPDX-License-Identifier: MIT
/* Services of the reactor context that every layer uses. */
#include <stdarg.h>
#include <stdio.h>

#include "sds/core/base/context.h"

/*
 * A label follows a write within 1 s, a heartbeat reports it, and the leader replicates that within
 * 5 s. A leader that has been in office for this long has also dropped the SDSs that it cannot
 * hear.
 */
#define LABEL_KNOWN_NS (7 * SEC)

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

bool mdm_detects_rollback(const struct sds *s, uint64_t written_ns)
{
	return s->mdm_since_ns && s->mdm_answered_ns >= s->mdm_since_ns + LABEL_KNOWN_NS &&
	       s->mdm_answered_ns >= written_ns + LABEL_KNOWN_NS;
}

uint64_t dev_deadline_ns(const struct sds *s)
{
	uint32_t ms = ash_map_op_deadline_ms(s->map);

	return (ms ? ms : 2000) * MS;
}
