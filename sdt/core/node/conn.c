// SPDX-License-Identifier: MIT
#include "sdt/core/node/conn.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "sdt/core/node/node_int.h"

#define LOGIN_STAGING_BYTES 4096u
#define STAGING_BYTES (64u << 10)
#define DIRECT_BYTES (16u << 10) /* after so large a payload, another one probably follows */
#define LOOKAHEAD_BYTES 256u
#define LOGIN_BACKLOG 4
#define FINISH_MS 2000

void sdt_conn_touch(struct sdt_conn *conn)
{
	if (ash_list_empty(&conn->dirty))
		ash_list_push_back(&conn->node->dirty, &conn->dirty);
}

static const char *protocol_name(const struct sdt_conn *conn)
{
	return conn->kind == ASH_PORTAL_RDMA ? "nvme-rdma" : conn->protocol->name;
}

/* ---------------------------------------------------------------- input */

static bool takes_input(const struct sdt_conn *conn)
{
	return sdt_conn_admits_commands(conn) && conn->filled &&
	       conn->out_count < (conn->logged_in ? SDT_OUT_BACKLOG : LOGIN_BACKLOG);
}

void sdt_conn_expect(struct sdt_conn *conn, void *into, uint32_t bytes,
		     void (*filled)(struct sdt_conn *conn))
{
	conn->want = into;
	conn->want_bytes = bytes;
	conn->filled = filled;
	if (conn->paused)
		sdt_conn_touch(conn);
}

static void deliver(struct sdt_conn *conn)
{
	conn->paused = false;
	while (takes_input(conn)) {
		uint32_t bytes = MIN(conn->want_bytes, conn->staged_end - conn->staged_at);
		void (*filled)(struct sdt_conn * conn) = conn->filled;

		if (conn->want) {
			memcpy(conn->want, conn->staging + conn->staged_at, bytes);
			conn->want += bytes;
		}
		conn->staged_at += bytes;
		conn->want_bytes -= bytes;
		if (conn->want_bytes)
			return;
		conn->filled = NULL;
		filled(conn);
	}
	conn->paused = true;
	sdt_conn_touch(conn);
}

static uint32_t direct_bytes(const struct sdt_conn *conn)
{
	return conn->want ? conn->want_bytes : 0;
}

unsigned sdt_conn_input(struct sdt_conn *conn, struct iovec iov[2])
{
	uint32_t direct = direct_bytes(conn);
	unsigned count = 0;

	if (conn->paused || !takes_input(conn)) {
		conn->paused = true;
		return 0;
	}
	if (direct)
		iov[count++] = (struct iovec){conn->want, direct};
	iov[count++] = (struct iovec){conn->staging, direct >= DIRECT_BYTES ? LOOKAHEAD_BYTES
									    : conn->staging_bytes};
	return count;
}

void sdt_conn_heard(struct sdt_conn *conn, size_t bytes)
{
	sdt_conn_counters(conn)->received_bytes += bytes;
	conn->heard = true;
}

void sdt_conn_received(struct sdt_conn *conn, size_t bytes)
{
	uint32_t direct = (uint32_t)MIN(bytes, direct_bytes(conn));

	sdt_conn_heard(conn, bytes);
	if (direct) {
		conn->want += direct;
		conn->want_bytes -= direct;
	}
	conn->staged_at = 0;
	conn->staged_end = (uint32_t)(bytes - direct);
	deliver(conn);
}

/* ---------------------------------------------------------------- output */

void sdt_conn_send(struct sdt_conn *conn, struct sdt_out *out)
{
	if (conn->state == SDT_CONN_CLOSED) {
		if (out->release)
			out->release(conn, out);
		return;
	}
	out->next = NULL;
	*(conn->out_head ? &conn->out_tail->next : &conn->out_head) = out;
	conn->out_tail = out;
	conn->out_count++;
	sdt_conn_touch(conn);
}

static void free_copy(struct sdt_conn *conn, struct sdt_out *out)
{
	free(out);
}

void sdt_conn_send_copy(struct sdt_conn *conn, const void *data, size_t bytes)
{
	struct sdt_out *out = ash_xcalloc(1, sizeof(*out) + bytes);

	out->iov[0] = (struct iovec){memcpy(out + 1, data, bytes), bytes};
	out->iov_count = 1;
	out->release = free_copy;
	sdt_conn_send(conn, out);
}

unsigned sdt_conn_output(struct sdt_conn *conn, struct iovec *iov, unsigned room)
{
	size_t skip = conn->out_sent;
	unsigned count = 0;

	if (conn->state >= SDT_CONN_CLOSING)
		return 0;
	for (struct sdt_out *out = conn->out_head; out && count + SDT_OUT_IOVS <= room;
	     out = out->next) {
		for (unsigned i = 0; i < out->iov_count; i++) {
			const struct iovec *v = &out->iov[i];

			if (skip < v->iov_len)
				iov[count++] = (struct iovec){(uint8_t *)v->iov_base + skip,
							      v->iov_len - skip};
			skip -= MIN(skip, v->iov_len);
		}
	}
	return count;
}

static void release_first(struct sdt_conn *conn)
{
	struct sdt_out *out = conn->out_head;

	conn->out_head = out->next;
	conn->out_count--;
	if (out->release)
		out->release(conn, out);
}

void sdt_conn_sent(struct sdt_conn *conn, size_t bytes)
{
	sdt_conn_counters(conn)->sent_bytes += bytes;
	conn->out_sent += bytes;
	while (conn->out_head) {
		size_t whole = 0;

		for (unsigned i = 0; i < conn->out_head->iov_count; i++)
			whole += conn->out_head->iov[i].iov_len;
		if (conn->out_sent < whole)
			return;
		conn->out_sent -= whole;
		release_first(conn);
	}
}

/* ---------------------------------------------------------------- admission */

static bool is_anonymous(const struct sdt_conn *conn)
{
	return !conn->logged_in && conn->state < SDT_CONN_CLOSING;
}

/* One flooding host then displaces only its own connections. */
static void drop_anonymous(struct sdt_node *node)
{
	struct {
		struct sdt_conn *oldest;
		unsigned count;
	} peers[SDT_ANONYMOUS_MAX] = {0};
	unsigned known = 0, busiest = 0;

	ash_list_each(l, &node->conns) {
		struct sdt_conn *conn = ash_container_of(l, struct sdt_conn, link);
		unsigned i = 0;

		if (!is_anonymous(conn))
			continue;
		while (i < known && strcmp(peers[i].oldest->peer_host, conn->peer_host) != 0)
			i++;
		if (i == known)
			peers[known++].oldest = conn;
		if (++peers[i].count > peers[busiest].count)
			busiest = i;
	}
	assert(known);
	sdt_conn_counters(peers[busiest].oldest)->dropped++;
	sdt_conn_close(peers[busiest].oldest);
}

static void resize_staging(struct sdt_conn *conn, uint32_t bytes)
{
	if (conn->kind == ASH_PORTAL_RDMA)
		return;
	conn->staging_bytes = bytes;
	conn->staging = ash_xrealloc(conn->staging, bytes);
}

struct sdt_conn *sdt_conn_new(struct sdt_node *node, const struct sdt_protocol *protocol,
			      const struct sdt_conn_address *address)
{
	struct sdt_conn *conn = ash_xcalloc(1, protocol->conn_bytes);

	if (node->anonymous == SDT_ANONYMOUS_MAX)
		drop_anonymous(node);
	node->anonymous++;
	conn->node = node;
	conn->protocol = protocol;
	conn->portal_index = address->portal_index;
	conn->local_port = address->local_port;
	conn->kind = address->kind;
	snprintf(conn->local_host, sizeof(conn->local_host), "%s", address->local_host);
	snprintf(conn->peer_host, sizeof(conn->peer_host), "%s", address->peer_host);
	conn->heard_ms = sdt_now_ms(node);
	conn->deadline_ms = conn->heard_ms + SDT_LOGIN_MS;
	resize_staging(conn, LOGIN_STAGING_BYTES);
	ash_list_init(&conn->dirty);
	ash_list_init(&conn->target_link);
	ash_list_push_back(&node->conns, &conn->link);
	protocol->accepted(conn);
	sdt_conn_touch(conn);
	return conn;
}

bool sdt_conn_suits(const struct sdt_conn *conn, const Pb__Initiator *host)
{
	if (!ash_host_uses_tls(conn->protocol->id, host))
		return !sdt_conn_has_tls(conn);
	return sdt_conn_has_tls(conn) && host->secret.len == sizeof(conn->tls_peer.key) &&
	       memcmp(host->secret.data, conn->tls_peer.key, host->secret.len) == 0;
}

bool sdt_conn_key_is_current(const struct sdt_conn *conn)
{
	ash_list_each(l, &conn->node->targets) {
		const Pb__Initiator *host = sdt_target_initiator(
			ash_container_of(l, struct sdt_target, link), conn->tls_peer.host);

		if (host && sdt_conn_suits(conn, host))
			return true;
	}
	return false;
}

void sdt_conn_secured(struct sdt_conn *conn, const struct sdt_tls_peer *peer)
{
	conn->tls_peer = *peer;
	if (!sdt_conn_key_is_current(conn)) /* it changed during the handshake */
		sdt_conn_close(conn);
}

void sdt_conn_bind(struct sdt_conn *conn, struct sdt_target *target, const char *initiator)
{
	const Pb__Initiator *known = target ? sdt_target_initiator(target, initiator) : NULL;

	ash_list_remove(&conn->target_link);
	conn->target = target;
	conn->has_secret = known && known->secret.len;
	conn->node->heard_ms = sdt_now_ms(conn->node); /* it may end before the next tick */
	if (target) {
		ash_list_push_back(&target->conns, &conn->target_link);
		target->heard_ms = conn->node->heard_ms;
	}
	snprintf(conn->initiator, sizeof(conn->initiator), "%s", initiator);
	if (target)
		sdt_census_note(conn, false);
}

bool sdt_conn_portal_is_chosen(const struct sdt_conn *conn)
{
	const Pb__TargetNode *self = conn->node->self;
	Pb__Portal local = PB__PORTAL__INIT;
	struct ash_portals portals;
	unsigned index = 0;

	if (!self)
		return false;
	/* The choice names advertised addresses, which may differ from the local ones. */
	portals = ash_node_portals(self, conn->kind);
	for (size_t i = 0; i < portals.count; i++)
		if (portals.list[i]->protocol == conn->protocol->id &&
		    index++ == conn->portal_index)
			return sdt_target_uses(conn->target, self, portals.list[i]);
	local.protocol = conn->protocol->id;
	local.host = (char *)conn->local_host;
	return sdt_target_uses(conn->target, self, &local);
}

static unsigned count_siblings(const struct sdt_conn *conn)
{
	unsigned count = 0;

	ash_list_each(l, &conn->node->conns) {
		const struct sdt_conn *other = ash_container_of(l, struct sdt_conn, link);

		count += other->logged_in && other->target == conn->target &&
			 strcasecmp(other->initiator, conn->initiator) == 0;
	}
	return count;
}

/* @peer_host: NULL counts those of all peers. */
static void limit_discoveries(struct sdt_node *node, const char *peer_host, unsigned most)
{
	struct sdt_conn *oldest = NULL;
	unsigned count = 0;

	ash_list_each(l, &node->conns) {
		struct sdt_conn *conn = ash_container_of(l, struct sdt_conn, link);

		if (!conn->logged_in || conn->target || conn->state >= SDT_CONN_CLOSING ||
		    (peer_host && strcmp(conn->peer_host, peer_host) != 0))
			continue;
		if (!count++)
			oldest = conn;
	}
	if (!oldest || count < most)
		return;
	sdt_conn_counters(oldest)->dropped++;
	sdt_conn_close(oldest);
}

bool sdt_conn_login(struct sdt_conn *conn)
{
	if (conn->logged_in)
		return true;
	if (!sdt_conn_is_open(conn) ||
	    (conn->target && count_siblings(conn) >= SDT_INITIATOR_SESSIONS_MAX))
		return false;
	if (!conn->target) {
		limit_discoveries(conn->node, conn->peer_host, SDT_PEER_DISCOVERIES_MAX);
		limit_discoveries(conn->node, NULL, SDT_DISCOVERIES_MAX);
	}
	conn->logged_in = true;
	conn->deadline_ms = 0;
	conn->node->anonymous--;
	resize_staging(conn, STAGING_BYTES);
	sdt_conn_counters(conn)->logins++;
	sdt_conn_counters(conn)->sessions++;
	sdt_conn_counters(conn)->tls_sessions += sdt_conn_has_tls(conn);
	sdt_conn_counters(conn)->rdma_sessions += conn->kind == ASH_PORTAL_RDMA;
	return true;
}

/* The target's own slot, or else the oldest. */
static struct sdt_refusal *refusal_slot(struct sdt_node *node, uint64_t target)
{
	struct sdt_refusal *oldest = node->refusals;

	for (struct sdt_refusal *r = node->refusals; r < node->refusals + SDT_REFUSALS; r++) {
		if (r->target == target)
			return r;
		if (r->login.at_ms < oldest->login.at_ms)
			oldest = r;
	}
	return oldest;
}

void sdt_conn_refused(struct sdt_conn *conn, const struct sdt_target *target, const char *initiator,
		      const char *why)
{
	struct sdt_refusal r = {.login.at_ms = sdt_now_ms(conn->node), .why = why};

	sdt_conn_counters(conn)->login_failures++;
	sdt_printable(initiator, r.initiator, sizeof(r.initiator));
	sdt_log(conn->node, ASH_LOG_WARN,
		"event=sdt_login_refused protocol=%s peer=%s initiator=%s target=%s why=\"%s\"",
		protocol_name(conn), conn->peer_host, r.initiator,
		target && target->pub ? target->pub->target_name : "-", why);
	if (!target)
		return;
	r.target = target->id;
	memcpy(r.login.host, conn->peer_host, sizeof(r.login.host));
	*refusal_slot(conn->node, target->id) = r;
}

/* ---------------------------------------------------------------- closing */

void sdt_conn_finish(struct sdt_conn *conn)
{
	if (!sdt_conn_is_open(conn))
		return;
	conn->state = SDT_CONN_FINISHING;
	conn->deadline_ms = sdt_now_ms(conn->node) + FINISH_MS;
	sdt_conn_touch(conn);
}

void sdt_conn_close(struct sdt_conn *conn)
{
	if (conn->state >= SDT_CONN_CLOSING)
		return;
	conn->state = SDT_CONN_CLOSING;
	if (conn->logged_in) {
		sdt_conn_counters(conn)->sessions--;
		sdt_conn_counters(conn)->tls_sessions -= sdt_conn_has_tls(conn);
		sdt_conn_counters(conn)->rdma_sessions -= conn->kind == ASH_PORTAL_RDMA;
	} else {
		conn->node->anonymous--;
	}
	sdt_conn_touch(conn);
}

void sdt_conn_fail(struct sdt_conn *conn, const char *why)
{
	if (!sdt_conn_is_open(conn))
		return;
	sdt_conn_counters(conn)->protocol_errors++;
	sdt_log(conn->node, ASH_LOG_WARN, "event=sdt_protocol_error protocol=%s peer=%s why=\"%s\"",
		protocol_name(conn), conn->peer_host, why);
	sdt_conn_finish(conn);
}

void sdt_conn_release(struct sdt_conn *conn)
{
	assert(conn->state == SDT_CONN_CLOSED);
	conn->released = true;
	sdt_conn_touch(conn);
}

static void conn_free(struct sdt_conn *conn)
{
	ash_list_remove(&conn->link);
	ash_list_remove(&conn->target_link);
	explicit_bzero(&conn->tls_peer, sizeof(conn->tls_peer));
	free(conn->staging);
	free(conn);
}

static void disconnect(struct sdt_conn *conn, const struct sdt_transport *transport)
{
	transport->disconnect(conn);
	while (conn->out_head)
		release_first(conn);
	conn->state = SDT_CONN_CLOSED;
	conn->protocol->closed(conn);
}

/* It stays on the dirty list meanwhile, so that what it queues now needs no further round. */
static void flush_conn(struct sdt_conn *conn, const struct sdt_transport *transport)
{
	/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): a freed connection has left the list */
	if (conn->transport)
		transport = conn->transport;
	while (conn->state < SDT_CONN_CLOSING) {
		if (conn->paused && takes_input(conn))
			deliver(conn);
		transport->transmit(conn);
		if (conn->state == SDT_CONN_FINISHING && !conn->out_head && !conn->unacknowledged)
			sdt_conn_close(conn);
		if (!conn->paused || !takes_input(conn))
			break;
	}
	if (conn->state == SDT_CONN_CLOSING)
		disconnect(conn, transport);
	ash_list_remove(&conn->dirty);
	if (conn->released)
		conn_free(conn);
}

void sdt_node_flush(struct sdt_node *node, const struct sdt_transport *transport)
{
	while (!ash_list_empty(&node->dirty))
		flush_conn(ash_list_first(&node->dirty, struct sdt_conn, dirty), transport);
}
