// SPDX-License-Identifier: MIT
#include "sdc/export/buffers.h"

#include <assert.h>
#include <errno.h>
#include <malloc.h>
#include <stdlib.h>
#include <sys/param.h>

#define SMALLEST_BYTES 4096u
#define CACHE_BYTES (64ull << 20)
#define POOL_BYTES (512ull << 20)  /* divided evenly among the exports */
#define SPARE_BYTES (128ull << 20) /* below this use, shares do not apply */
#define SHARE_MIN_BYTES (4ull << 20)
#define SESSION_BYTES (64ull << 20)
#define TRIM_S 5.

/* A cached buffer starts with the pointer to the next one. */
static void *pop(struct sdc_buffers *pool, unsigned size_class)
{
	void *data = pool->cache[size_class];

	pool->cache[size_class] = *(void **)data;
	pool->cached_bytes -= SMALLEST_BYTES << size_class;
	return data;
}

static void drop_cache(struct sdc_buffers *pool)
{
	ev_timer_stop(pool->loop, &pool->trim);
	for (unsigned i = 0; i < SDC_BUFFER_CLASSES; i++)
		while (pool->cache[i])
			free(pop(pool, i));
}

static void on_trim(struct ev_loop *loop, ev_timer *w, int revents)
{
	struct sdc_buffers *pool = ash_container_of(w, struct sdc_buffers, trim);

	if (!pool->busy) {
		drop_cache(pool);
		malloc_trim(0);
	}
	pool->busy = false;
}

void sdc_buffers_init(struct sdc_buffers *pool, struct ev_loop *loop)
{
	*pool = (struct sdc_buffers){.loop = loop};
	ev_timer_init(&pool->trim, on_trim, 0., TRIM_S);
}

void sdc_buffers_done(struct sdc_buffers *pool)
{
	drop_cache(pool);
}

bool sdc_buffers_must_wait(const struct sdc_buffers *pool, const struct sdc_session *session,
			   uint32_t bytes)
{
	if (!session->buffer_bytes)
		return false;
	if (session->buffer_bytes + bytes > SESSION_BYTES)
		return true;
	return pool->used_bytes + bytes > SPARE_BYTES &&
	       session->exp->buffer_bytes + bytes >
		       MAX(POOL_BYTES / pool->export_count, SHARE_MIN_BYTES);
}

int sdc_buffers_get(struct sdc_buffers *pool, struct sdc_session *session, uint32_t bytes,
		    struct sdc_buffer *ret_buf)
{
	unsigned size_class = 0;
	void *data;

	while ((SMALLEST_BYTES << size_class) < bytes)
		size_class++;
	assert(size_class < SDC_BUFFER_CLASSES);
	bytes = SMALLEST_BYTES << size_class;
	data = pool->cache[size_class] ? pop(pool, size_class)
				       : aligned_alloc(SMALLEST_BYTES, bytes);
	if (!data)
		return -ENOMEM;
	pool->busy = true;
	pool->used_bytes += bytes;
	session->buffer_bytes += bytes;
	session->exp->buffer_bytes += bytes;
	*ret_buf = (struct sdc_buffer){data, size_class};
	return 0;
}

void sdc_buffers_put(struct sdc_buffers *pool, struct sdc_session *session, struct sdc_buffer *buf)
{
	void *data = buf->data;
	uint32_t bytes;

	if (!data)
		return;
	buf->data = NULL;
	bytes = SMALLEST_BYTES << buf->size_class;
	pool->used_bytes -= bytes;
	session->buffer_bytes -= bytes;
	session->exp->buffer_bytes -= bytes;
	if (pool->cached_bytes + bytes > CACHE_BYTES) {
		free(data);
		return;
	}
	*(void **)data = pool->cache[buf->size_class];
	pool->cache[buf->size_class] = data;
	pool->cached_bytes += bytes;
	if (!ev_is_active(&pool->trim))
		ev_timer_again(pool->loop, &pool->trim);
}
