// SPDX-License-Identifier: MIT
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/crc.h"
#include "common/io/transport/msg.h"

#if __BYTE_ORDER__ != __ORDER_LITTLE_ENDIAN__
#error "checksum lists are used in wire byte order: little-endian hosts only"
#endif

int msg_pool_init(struct msg_pool *pool, uint32_t count)
{
	pool->all = calloc(count, sizeof(*pool->all));
	if (!pool->all)
		return -ENOMEM;
	pool->count = pool->free_count = count;
	return 0;
}

void msg_pool_done(struct msg_pool *pool)
{
	free(pool->all);
}

struct ash_msg *net_msg_alloc(struct ash_net *net)
{
	struct msg_pool *pool = transport_of(net)->pool;
	struct ash_msg *m = pool->free;

	if (!pool->free_count)
		return NULL;
	if (m)
		pool->free = m->next;
	else
		m = &pool->all[pool->count - pool->free_count];
	pool->free_count--;
	memset(m, 0, offsetof(struct ash_msg, backend));
	return m;
}

void net_msg_free(struct ash_net *net, struct ash_msg *msg)
{
	struct msg_pool *pool = transport_of(net)->pool;
	struct ash_task *waiter;

	if (!msg)
		return;
	ash_buf_put(msg->buf);
	msg->buf = NULL;
	msg->next = pool->free;
	pool->free = msg;
	pool->free_count++;
	waiter = pool->waiter;
	if (waiter) {
		pool->waiter = NULL;
		waiter->fn(waiter);
	}
}

bool net_msg_available(const struct ash_conn *conn)
{
	const struct msg_pool *pool = transport_of(conn->net)->pool;
	bool peer = conn->buf_class == ASH_BUF_PEER || conn->buf_class == ASH_BUF_COPIES;

	return pool->free_count > (peer ? pool->count / 8 : pool->count / 4);
}

void net_msg_encode(struct ash_msg *m)
{
	struct ash_hdr h = m->h;
	uint32_t crcs, bytes;
	int64_t payload = ash_hdr_payload(&h, &crcs, &bytes);

	/* The receiver derives the payload size from the header. */
	assert(payload >= 0 && crcs == m->crcs && bytes == m->data_bytes);
	/* Rows, leases and hashes have no checksum list, but need more than TCP's 16 bits. */
	if (m->data_bytes && !m->crcs) {
		h.flags |= ASH_F_SUM;
		h.mark = ash_crc32c(m->data, m->data_bytes);
	}
	ash_hdr_encode(&h, &m->relay, (uint8_t *)m->backend);
}

void net_msg_sent(struct ash_net *net, struct ash_msg *m)
{
	m->next = NULL;
	if (m->sent)
		m->sent(m);
	else
		net_msg_free(net, m);
}

bool net_msg_place(struct ash_reactor *r, struct ash_conn *conn, struct ash_msg *m)
{
	uint32_t shift = m->crcs ? (uint32_t)(m->h.offset % ASH_BLOCK_BYTES) : 0;

	if (!m->data_bytes)
		return true;
	if (m->crcs && (m->h.flags & ASH_F_REPLY) && conn->events->on_place &&
	    conn->events->on_place(conn, &m->h, &m->data, &m->crc))
		return true;
	m->buf = ash_buf_get(r->port.bufs, shift + m->data_bytes, conn->buf_class);
	if (!m->buf)
		return false;
	m->data = m->buf->base + shift;
	m->crc = m->crcs ? m->buf->crc : NULL;
	return true;
}

uint32_t net_msg_fill(struct ash_msg *m, uint32_t at, const uint8_t *from, uint32_t bytes)
{
	uint32_t list = m->crcs * 4, total = MIN(bytes, list + m->data_bytes - at);
	uint32_t in_list = at < list ? MIN(total, list - at) : 0;

	if (in_list)
		memcpy((uint8_t *)m->crc + at, from, in_list);
	if (total > in_list)
		memcpy(m->data + (at + in_list - list), from + in_list, total - in_list);
	return total;
}

bool net_msg_verify(struct ash_msg *m)
{
	bool matches;

	/* Older senders do not set the flag. */
	if (!(m->h.flags & ASH_F_SUM) || m->crcs)
		return true;
	matches = m->h.mark == ash_crc32c(m->data, m->data_bytes);
	m->h.flags &= (uint16_t)~ASH_F_SUM;
	m->h.mark = 0;
	return matches;
}
