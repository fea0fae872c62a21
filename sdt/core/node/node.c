// SPDX-License-Identifier: MIT
#include "sdt/core/node/node.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "sdt/core/node/conn.h"

#define LOG_WINDOW_MS 10000
#define LOG_LINES 100	     /* per window */
#define AWAITED_FROM_MS 4000 /* after a redirection; both are below SDT_QUIET_MS */
#define AWAITED_UNTIL_MS 6000
#define PROOF_MS 180000 /* longer than a host takes to give up on the owner and to come back */
#define SMALLEST_BUFFER_BYTES 4096u
#define CACHE_BYTES (64ull << 20)

/* ---------------------------------------------------------------- logging */

void sdt_log(struct sdt_node *node, int level, const char *fmt, ...)
{
	uint64_t now = sdt_now_ms(node);
	char line[900];
	va_list ap;

	if (now - node->log_window_ms >= LOG_WINDOW_MS) {
		node->log_window_ms = now;
		node->log_count = 0;
	}
	if (node->log_count > LOG_LINES)
		return;
	if (node->log_count++ == LOG_LINES) {
		node->ops->log(node, ASH_LOG_WARN, "event=sdt_log_limited");
		return;
	}
	va_start(ap, fmt);
	vsnprintf(line, sizeof(line), fmt, ap);
	va_end(ap);
	node->ops->log(node, level, line);
}

const char *sdt_printable(const char *text, char *buf, size_t room)
{
	size_t at = 0;

	for (; text[at] && at + 1 < room; at++)
		buf[at] = (char)(text[at] > ' ' && text[at] <= '~' && text[at] != '"' ? text[at]
										      : '?');
	buf[at] = '\0';
	return buf;
}

/* ---------------------------------------------------------------- buffers */

static unsigned size_class(uint32_t bytes)
{
	return bytes <= SMALLEST_BUFFER_BYTES ? 0 : 20 - (unsigned)__builtin_clz(bytes - 1);
}

/* A cached buffer starts with the pointer to the next one. */
static void *pop(struct sdt_node *node, unsigned class)
{
	void *buffer = node->cache[class];

	node->cache[class] = *(void **)buffer;
	node->cached_bytes -= SMALLEST_BUFFER_BYTES << class;
	return buffer;
}

void *sdt_buffer_get(struct sdt_node *node, uint32_t bytes)
{
	unsigned class = size_class(bytes);
	void *buffer;

	assert(class < SDT_BUFFER_CLASSES);
	if (node->cache[class])
		return pop(node, class);
	buffer = aligned_alloc(SMALLEST_BUFFER_BYTES, SMALLEST_BUFFER_BYTES << class);
	if (!buffer)
		abort();
	return buffer;
}

void sdt_buffer_put(struct sdt_node *node, void *buffer, uint32_t bytes)
{
	unsigned class = size_class(bytes);

	if (!buffer || node->cached_bytes + (SMALLEST_BUFFER_BYTES << class) > CACHE_BYTES) {
		free(buffer);
		return;
	}
	*(void **)buffer = node->cache[class];
	node->cache[class] = buffer;
	node->cached_bytes += SMALLEST_BUFFER_BYTES << class;
}

/* ---------------------------------------------------------------- lookup */

static bool same_name(Pb__TargetProtocol protocol, const char *a, const char *b)
{
	return (protocol == PB__TARGET_PROTOCOL__TARGET_ISCSI ? strcasecmp(a, b) : strcmp(a, b)) ==
	       0;
}

const Pb__Initiator *sdt_unit_initiator(const struct sdt_unit *unit, const char *initiator)
{
	const Pb__Publication *pub = unit->pub;

	for (size_t i = 0; pub && i < pub->n_initiators; i++)
		if (same_name(pub->protocol, pub->initiators[i]->name, initiator))
			return pub->initiators[i];
	return NULL;
}

struct sdt_unit *sdt_unit_named(struct sdt_node *node, Pb__TargetProtocol protocol,
				const char *target_name)
{
	ash_list_each(l, &node->units) {
		struct sdt_unit *unit = ash_container_of(l, struct sdt_unit, link);

		if (unit->pub && unit->pub->protocol == protocol &&
		    same_name(protocol, unit->pub->target_name, target_name))
			return unit;
	}
	return NULL;
}

struct sdt_unit *sdt_unit_find(struct sdt_node *node, Pb__TargetProtocol protocol,
			       const char *target_name, const char *initiator)
{
	struct sdt_unit *unit = sdt_unit_named(node, protocol, target_name);

	return unit && sdt_unit_initiator(unit, initiator) ? unit : NULL;
}

static const Pb__TargetNode *find_node(const Pb__Targets *view, uint64_t sdc)
{
	for (size_t i = 0; i < view->n_nodes; i++)
		if (view->nodes[i]->sdc == sdc)
			return view->nodes[i];
	return NULL;
}

const Pb__TargetNode *sdt_unit_owner(const struct sdt_unit *unit)
{
	return unit->pub ? find_node(unit->node->view, unit->pub->owner) : NULL;
}

/* ---------------------------------------------------------------- reachability */

void sdt_unit_redirected(struct sdt_unit *unit, const char *host, bool authenticated)
{
	struct sdt_sighting *s = authenticated ? &unit->redirected : &unit->suspected;
	uint64_t now = sdt_now_ms(unit->node);

	if (authenticated && sdt_unit_wants_proof(unit, host))
		unit->unreached.at_ms = 0;
	if (s->at_ms && now - s->at_ms <= AWAITED_UNTIL_MS)
		return;
	s->at_ms = now;
	snprintf(s->host, sizeof(s->host), "%s", host);
}

static bool is_overdue(const struct sdt_sighting *login, uint64_t now)
{
	return login->at_ms && now - login->at_ms >= AWAITED_FROM_MS &&
	       now - login->at_ms <= AWAITED_UNTIL_MS;
}

bool sdt_unit_is_awaited(const struct sdt_unit *unit)
{
	uint64_t now = sdt_now_ms(unit->node);

	return (unit->connected_ms && now - unit->connected_ms >= AWAITED_FROM_MS) ||
	       is_overdue(&unit->redirected, now);
}

bool sdt_unit_is_suspected(const struct sdt_unit *unit)
{
	return is_overdue(&unit->suspected, sdt_now_ms(unit->node));
}

void sdt_node_unreached(struct sdt_node *node, const uint64_t *volumes, size_t count)
{
	size_t at = 0;

	ash_list_each(l, &node->units) {
		struct sdt_unit *unit = ash_container_of(l, struct sdt_unit, link);

		while (at < count && volumes[at] < unit->volume)
			at++;
		if (at < count && volumes[at] == unit->volume && sdt_unit_is_suspected(unit))
			unit->unreached = unit->suspected;
	}
}

bool sdt_unit_wants_proof(const struct sdt_unit *unit, const char *host)
{
	return unit->unreached.at_ms && sdt_now_ms(unit->node) - unit->unreached.at_ms < PROOF_MS &&
	       strcmp(unit->unreached.host, host) == 0;
}

/*
 * An NVMe connection counts while it is open, since a lost host's keep-alive expires. An idle iSCSI
 * session is pinged.
 */
static void note_hosts(struct sdt_unit *unit, uint64_t now)
{
	bool connected = false;

	ash_list_each(l, &unit->conns) {
		const struct sdt_conn *conn = ash_container_of(l, struct sdt_conn, unit_link);
		bool present = conn->logged_in && sdt_conn_is_open(conn) &&
			       conn->protocol->id == PB__TARGET_PROTOCOL__TARGET_NVME_TCP;

		if (present || conn->heard_ms == now)
			unit->heard_ms = now;
		connected |= present;
	}
	if (!connected || !unit->connected_ms)
		unit->connected_ms = connected ? now : 0;
}

/* ---------------------------------------------------------------- updates */

static struct sdt_unit *unit_new(struct sdt_node *node, uint64_t volume, struct ash_list *before)
{
	struct sdt_unit *unit = ash_xcalloc(1, sizeof(*unit));

	unit->node = node;
	unit->volume = volume;
	ash_list_init(&unit->conns);
	ash_list_push_back(before, &unit->link);
	return unit;
}

/* Both lists are sorted by volume. A republished volume gets a new unit. */
static void merge_units(struct sdt_node *node, const Pb__Targets *view)
{
	struct ash_list *at = node->units.next;

	for (size_t i = 0; i <= view->n_publications; i++) {
		const Pb__Publication *pub =
			i < view->n_publications ? view->publications[i] : NULL;
		struct sdt_unit *match = NULL;

		for (; at != &node->units; at = at->next) {
			struct sdt_unit *unit = ash_container_of(at, struct sdt_unit, link);

			if (pub && unit->volume > pub->volume)
				break;
			if (pub && unit->pub && unit->pub->reservations == pub->reservations)
				match = unit;
			unit->pub = NULL;
		}
		if (pub)
			(match ? match : unit_new(node, pub->volume, at))->pub = pub;
	}
}

static void notify(struct sdt_conn *conn)
{
	if (sdt_conn_is_open(conn) && conn->protocol->changed)
		conn->protocol->changed(conn);
}

static bool has_access(const struct sdt_conn *conn)
{
	const Pb__Initiator *initiator = sdt_unit_initiator(conn->unit, conn->initiator);

	return initiator && (conn->has_secret || !initiator->secret.len);
}

void sdt_node_update(struct sdt_node *node, Pb__Targets *view, uint64_t self)
{
	Pb__Targets *old = node->view;

	merge_units(node, view);
	node->view = view;
	node->self = find_node(view, self);
	pb__targets__free_unpacked(old, NULL);
	ash_list_each(l, &node->conns) {
		struct sdt_conn *conn = ash_container_of(l, struct sdt_conn, link);

		if (conn->unit && !has_access(conn))
			sdt_conn_close(conn);
	}
	ash_list_each(l, &node->conns)
		notify(ash_container_of(l, struct sdt_conn, link));
}

void sdt_unit_serve(struct sdt_unit *unit, struct sdt_lu *lu)
{
	unit->lu = lu;
	unit->leaving = false;
	unit->heard_ms = sdt_now_ms(unit->node);
	ash_list_each(l, &unit->conns)
		notify(ash_container_of(l, struct sdt_conn, unit_link));
}

void sdt_unit_hold(struct sdt_unit *unit, bool held)
{
	unit->held = held;
	ash_list_each(l, &unit->conns)
		sdt_conn_touch(ash_container_of(l, struct sdt_conn, unit_link));
}

void sdt_unit_leave(struct sdt_unit *unit)
{
	unit->leaving = true;
	sdt_unit_hold(unit, false);
	ash_list_each(l, &unit->conns)
		notify(ash_container_of(l, struct sdt_conn, unit_link));
}

/* ---------------------------------------------------------------- lifecycle */

static void tick_conn(struct sdt_conn *conn, uint64_t now)
{
	if (conn->heard)
		conn->heard_ms = conn->node->heard_ms = now;
	conn->heard = false;
	if (conn->deadline_ms && now >= conn->deadline_ms) {
		sdt_conn_counters(conn)->dropped += sdt_conn_is_open(conn);
		sdt_conn_close(conn);
	} else if (sdt_conn_is_open(conn) && conn->protocol->tick) {
		conn->protocol->tick(conn, now);
	}
}

void sdt_node_tick(struct sdt_node *node)
{
	uint64_t now = sdt_now_ms(node);

	ash_list_each(l, &node->conns)
		tick_conn(ash_container_of(l, struct sdt_conn, link), now);
	ash_list_each_safe(l, &node->units) {
		struct sdt_unit *unit = ash_container_of(l, struct sdt_unit, link);

		note_hosts(unit, now);
		if (unit->pub || unit->shell || unit->lu || !ash_list_empty(&unit->conns))
			continue;
		ash_list_remove(l);
		free(unit);
	}
	/* Shrinks the cache slowly, so that an idle node returns its memory. */
	for (unsigned class = 0; class < SDT_BUFFER_CLASSES; class ++)
		if (node->cache[class])
			free(pop(node, class));
}

void sdt_node_init(struct sdt_node *node, const struct sdt_node_ops *ops)
{
	*node = (struct sdt_node){.ops = ops, .view = ash_xcalloc(1, sizeof(*node->view))};
	pb__targets__init(node->view);
	ash_list_init(&node->units);
	ash_list_init(&node->conns);
	ash_list_init(&node->dirty);
	for (int protocol = 0; protocol < SDT_PROTOCOLS; protocol++) {
		pb__target_counters__init(&node->counters[protocol]);
		node->counters[protocol].protocol = protocol;
	}
}

void sdt_node_done(struct sdt_node *node)
{
	assert(ash_list_empty(&node->conns));
	ash_list_each_safe(l, &node->units)
		free(ash_container_of(l, struct sdt_unit, link));
	for (unsigned class = 0; class < SDT_BUFFER_CLASSES; class ++)
		while (node->cache[class])
			free(pop(node, class));
	pb__targets__free_unpacked(node->view, NULL);
}
