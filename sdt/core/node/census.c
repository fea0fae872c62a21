// SPDX-License-Identifier: MIT
#include "sdt/core/node/census.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/hash.h"
#include "common/map/targets/stranded.h"
#include "sdt/core/node/conn.h"

#define INTERVAL_MS 2000
#define PATIENCE_MS 12000   /* longer than Linux waits before it reconnects to an NVMe subsystem */
#define REDIRECTED_MS 60000 /* so long after its last login, a host counts as waiting */
#define WAITING_MAX 256

struct visit {
	uint64_t key, target;
	uint64_t seen_ms; /* at this node */
	/* While another node owned the target. */
	uint64_t generation, since_ms, until_ms;
	char host[SDT_HOST_BYTES];
	char initiator[];
};

static struct visit *visit_of(const struct sdt_conn *conn)
{
	const struct sdt_target *target = conn->target;
	const Pb__Initiator *initiator = sdt_target_initiator(target, conn->initiator);
	struct ash_htab *visits = &conn->node->census.visits;
	size_t bytes = initiator ? strlen(initiator->name) : 0;
	struct visit *v;
	uint64_t key;

	if (!initiator)
		return NULL;
	key = ash_hash64(initiator->name, bytes) ^ ash_hash64(&target->id, sizeof(target->id));
	v = ash_htab_get(visits, key);
	if (v)
		return v;
	v = ash_xcalloc(1, sizeof(*v) + bytes + 1);
	v->key = key;
	v->target = target->id;
	sdt_printable(initiator->name, v->initiator, bytes + 1);
	if (ash_htab_put(visits, key, v))
		abort();
	return v;
}

/* @waits_ms: for how long this shows that the host wants the owner; 0 if it does not. */
static void note(const struct sdt_conn *conn, uint64_t now, uint64_t waits_ms)
{
	struct visit *v = visit_of(conn);

	if (!v)
		return;
	v->seen_ms = now;
	if (!waits_ms)
		return;
	if (now >= v->until_ms + INTERVAL_MS + INTERVAL_MS / 2 ||
	    v->generation != conn->target->pub->generation)
		v->since_ms = now;
	v->generation = conn->target->pub->generation;
	v->until_ms = now + waits_ms;
	memcpy(v->host, conn->peer_host, sizeof(v->host));
}

void sdt_census_note(const struct sdt_conn *conn, bool redirected)
{
	note(conn, sdt_now_ms(conn->node), redirected ? REDIRECTED_MS : 0);
}

static int compare_visits(const void *a, const void *b)
{
	return ash_census_compare(&(*(struct visit *const *)a)->key,
				  &(*(struct visit *const *)b)->key);
}

/* Return: the visits that are still of interest, by key. The caller frees the list. */
static struct visit **sweep(struct ash_htab *visits, uint64_t now)
{
	struct visit **list = ash_xcalloc(visits->count + 1, sizeof(void *)), *v;
	size_t count = 0, kept = 0, cursor = 0;
	uint64_t key;

	while ((v = ash_htab_next(visits, &cursor, &key)))
		list[count++] = v;
	for (size_t i = 0; i < count; i++)
		if (now - list[i]->seen_ms < ASH_CENSUS_MEMORY_MS)
			list[kept++] = list[i];
		else
			free(ash_htab_remove(visits, list[i]->key));
	qsort(list, kept, sizeof(void *), compare_visits);
	return list;
}

static Pb__WaitingHost *describe(const struct visit *v, uint64_t now)
{
	Pb__WaitingHost *host = ash_xcalloc(1, sizeof(*host));

	pb__waiting_host__init(host);
	host->volume = v->target;
	host->initiator = ash_xstrdup(v->initiator);
	host->address = ash_xstrdup(v->host);
	host->age_ms = now - v->since_ms;
	host->key = v->key;
	host->generation = v->generation;
	return host;
}

static Pb__HostCensus *list_visits(struct sdt_census *census, uint64_t now)
{
	ash_auto_free struct visit **list = sweep(&census->visits, now);
	Pb__HostCensus *c = ash_xcalloc(1, sizeof(*c));
	uint64_t first_key = census->next_key;

	pb__host_census__init(c);
	c->uptime_ms = now - census->began_ms;
	c->arrived = ash_xcalloc(census->visits.count + 1, sizeof(*c->arrived));
	c->waiting = ash_xcalloc(WAITING_MAX, sizeof(void *));
	census->next_key = 0;
	for (size_t i = 0; i < census->visits.count; i++) {
		const struct visit *v = list[i];

		c->arrived[c->n_arrived++] = v->key;
		if (now >= v->until_ms || now - v->since_ms < PATIENCE_MS || v->key < first_key)
			continue;
		if (c->n_waiting < WAITING_MAX)
			c->waiting[c->n_waiting++] = describe(v, now);
		else if (!census->next_key)
			census->next_key = v->key;
	}
	c->partial = first_key || census->next_key;
	return c;
}

/* Only NVMe hosts stay logged in to a node that is not the owner. */
Pb__HostCensus *sdt_census_take(struct sdt_node *node)
{
	struct sdt_census *census = &node->census;
	uint64_t now = sdt_now_ms(node);

	if (!census->began_ms)
		census->began_ms = now;
	if (now - census->taken_ms < INTERVAL_MS)
		return NULL;
	census->taken_ms = now;
	ash_list_each(l, &node->conns) {
		const struct sdt_conn *conn = ash_container_of(l, struct sdt_conn, link);

		if (conn->target && conn->logged_in && sdt_conn_is_open(conn))
			note(conn, now, !sdt_target_is_ours(conn->target));
	}
	return list_visits(census, now);
}

void sdt_census_done(struct sdt_census *census)
{
	size_t cursor = 0;
	uint64_t key;
	void *v;

	while ((v = ash_htab_next(&census->visits, &cursor, &key)))
		free(v);
	ash_htab_done(&census->visits);
}
