/* SPDX-License-Identifier: MIT */
/*
 * Data buffers for front ends that receive payloads from a socket. Freed buffers are cached for
 * reuse and returned to the system when the pool is idle. Each export has a fair share, so that a
 * throttled or stalled volume cannot starve the others.
 */
#ifndef ASHLAR_SDC_EXPORT_BUFFERS_H
#define ASHLAR_SDC_EXPORT_BUFFERS_H

#include <ev.h>

#include "sdc/export/export.h"

#define SDC_BUFFER_CLASSES 14 /* powers of two from 4 KiB to 32 MiB */

struct sdc_buffers {
	uint32_t export_count; /* maintained by the front end */
	uint64_t used_bytes;

	struct ev_loop *loop;
	ev_timer trim; /* runs while buffers are cached */
	bool busy;     /* since the last trim tick */
	void *cache[SDC_BUFFER_CLASSES];
	uint64_t cached_bytes;
};

struct sdc_buffer {
	uint8_t *data; /* 4 KiB aligned; NULL: none */
	unsigned size_class;
};

void sdc_buffers_init(struct sdc_buffers *pool, struct ev_loop *loop);
void sdc_buffers_done(struct sdc_buffers *pool);

/*
 * Whether @session must stop reading commands until buffers are returned. A session that holds none
 * never waits, so every client makes progress.
 */
bool sdc_buffers_must_wait(const struct sdc_buffers *pool, const struct sdc_session *session,
			   uint32_t bytes);
/* Charges @session. @bytes: at most 32 MiB. Return: 0 or -ENOMEM. */
int sdc_buffers_get(struct sdc_buffers *pool, struct sdc_session *session, uint32_t bytes,
		    struct sdc_buffer *ret_buf);
/* Empties @buf. Accepts an empty one. */
void sdc_buffers_put(struct sdc_buffers *pool, struct sdc_session *session, struct sdc_buffer *buf);

#endif
