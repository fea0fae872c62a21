/* SPDX-License-Identifier: MIT */
/*
 * Servers that the MDM hears and that do not hear each other. Each names in its heartbeats the
 * peers that have been silent to it. One alone cannot tell which end of a link is at fault, all
 * together can: a server that is cut off has trouble with many, and each of them only with it.
 *
 * So the word of a primary that accuses the others is not always taken: its own copies leave, and
 * those that can still be kept equal go on. Nothing is built where nobody can reach it.
 *
 * Where two halves do not hear each other, or just two servers, both have the same trouble. So each
 * is asked how many clients it reaches: of two copies the one leaves that would be of less use.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/plural.h"
#include "common/base/switches.h"
#include "mdm/core/control/control.h"
#include "mdm/core/control/hooks.h"
#include "mdm/core/state/reasons.h"

#define CUT_MS 300     /* for which it has to last; a peer is named when it was silent for 500 ms */
#define TELL_MS 600    /* which servers have to count their clients: three heartbeats */
#define SETTLE_MS 3000 /* after its start clients and peers should have found a server */
#define TIE_MS 3000    /* after which a broken link without a losing side is reported */
#define FRESH_MS 20    /* a look is good for so long, however many ask */

/* Time for both ends of a link to report it and to count their clients twice. */
#define VERDICT_MS 1200
/* Peers take longer than this to report an SDS that has died. */
#define LATE_MS 1000

struct svc_links {
	uint64_t looked_ns;
};

CONTROLLER_STATE(links, svc_links)

void links_forget(struct svc_sds *known)
{
	known->unheards = 0;
	known->told_ns = 0;
}

/* A connection that brings nothing is given up after a while, and its client not counted any more.
 * It is lost all the same, until it comes back. */
static void take_clients(struct svc_sds *known, uint32_t clients, uint32_t lost)
{
	uint64_t had = known->counted_ns ? (uint64_t)known->clients + known->clients_lost : 0;

	if (had > (uint64_t)clients + lost)
		lost = had - clients < UINT32_MAX ? (uint32_t)(had - clients) : UINT32_MAX;
	known->clients = clients;
	known->clients_lost = lost;
}

void links_take(struct mdm_service *svc, struct svc_sds *known, const Pb__Heartbeat *r)
{
	if (!known->told_ns) {
		known->told_ns = known->heard_ns;
		repair_look_again(svc); /* its groups have waited for that */
	}
	if (r->n_silent > known->unheards)
		known->unheard =
			ash_xrealloc(known->unheard, r->n_silent * sizeof(*known->unheard));
	known->unheards = r->n_silent;
	for (size_t i = 0; i < r->n_silent; i++)
		known->unheard[i] =
			(struct svc_unheard){r->silent[i]->sds, r->silent[i]->silent_ms};
	if (!r->clients_counted)
		return;
	take_clients(known, r->clients, r->clients_lost);
	known->counted_ns = known->heard_ns;
}

static const struct svc_unheard *names(const struct svc_sds *known, uint64_t id)
{
	for (size_t i = 0; i < known->unheards; i++)
		if (known->unheard[i].sds == id)
			return &known->unheard[i];
	return NULL;
}

/* Of one that is dead everybody says that it is silent. */
static struct svc_sds *alive(struct mdm_service *svc, uint64_t id)
{
	const Pb__Sds *sds = mdm_sds(svc->st, id);

	return sds && sds->up && !svc_is_silent(svc, id) ? svc_sds(svc, id) : NULL;
}

static void count(struct svc_sds *of, uint64_t unit)
{
	if (!of->cut_peers++)
		of->cut_unit = unit;
	of->cut_wide |= of->cut_unit != unit;
}

/* After a site split one whole side must continue, whatever its clients and peers number. */
static bool is_split(const struct svc_sds *a, const struct svc_sds *b)
{
	return a->split_rank && b->split_rank && a->split_rank != b->split_rank;
}

/*
 * Of two with trouble in as many fault units. That clients use the other one more says nothing: it
 * has to have lost some, or to have none.
 */
static bool has_fewer_clients(const struct svc_sds *a, const struct svc_sds *b)
{
	if (!a->counted_ns || !b->counted_ns || a->cut_wide != b->cut_wide || is_split(a, b) ||
	    !ASH_RULE(CLIENTS_WORD))
		return false;
	if (a->clients == b->clients)
		return a->clients_lost > b->clients_lost;
	return a->clients < b->clients && (a->clients_lost || !a->clients);
}

/* What one says first the other may be about to say, too: so both have to count again. */
static bool gives_way(const struct svc_sds *a, const struct svc_sds *b)
{
	return has_fewer_clients(a, b) && a->counted_ns > a->yields.since_ns &&
	       b->counted_ns > a->yields.since_ns;
}

/* Trouble with two fault units or more says more than clients, and they say more than any number of
 * servers in one: most servers may be on the side that is cut off. */
static bool worse(const struct svc_sds *a, const struct svc_sds *b)
{
	if (is_split(a, b))
		return a->split_told && b->split_told && a->split_rank < b->split_rank;
	if (a->cut_wide != b->cut_wide)
		return a->cut_wide;
	return a->cut_peers > b->cut_peers && a->told && b->told && !has_fewer_clients(b, a);
}

typedef void (*link_fn)(struct mdm_service *svc, struct svc_sds *a, struct svc_sds *b);

/* Each broken link once, whoever told of it. */
static void each_link(struct mdm_service *svc, link_fn fn)
{
	struct svc_sds *a, *b;
	size_t at = 0;

	while ((a = ash_htab_next(&svc->sdss, &at, NULL)))
		for (size_t i = 0; a->alive && i < a->unheards; i++) {
			b = ash_htab_get(&svc->sdss, a->unheard[i].sds);
			if (b && b->alive && b != a && (a->id < b->id || !names(b, a->id)))
				fn(svc, a, b);
		}
}

static void count_link(struct mdm_service *svc, struct svc_sds *a, struct svc_sds *b)
{
	count(a, b->unit);
	count(b, a->unit);
	if (*a->site && *b->site && strcmp(a->site, b->site) != 0)
		a->cut_from_site = b->cut_from_site = true;
}

/* Who has trouble with somebody that has as much of it is not cut off. */
static void compare(struct mdm_service *svc, struct svc_sds *a, struct svc_sds *b)
{
	a->cut.now &= worse(a, b);
	b->cut.now &= worse(b, a);
	bool both = a->settled && b->settled;

	a->yields.now |= has_fewer_clients(a, b) && (a->clients_lost || both);
	b->yields.now |= has_fewer_clients(b, a) && (b->clients_lost || both);
	a->yields.sure |= gives_way(a, b);
	b->yields.sure |= gives_way(b, a);
}

/* When three sites are all split, the second yields to the first although it outranks the third. */
static void yield_to_rank(struct mdm_service *svc, struct svc_sds *a, struct svc_sds *b)
{
	a->cut.now |= is_split(a, b) && worse(a, b);
	b->cut.now |= is_split(a, b) && worse(b, a);
}

static void begin_look(struct mdm_service *svc)
{
	struct svc_sds *known;
	size_t at = 0;

	while ((known = ash_htab_next(&svc->sdss, &at, NULL)))
		known->alive = false; /* also those that were removed */
	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds) {
		known = svc_sds(svc, sds->id);
		known->alive = alive(svc, sds->id) != NULL;
		known->unit = mdm_unit_of_sds(sds);
		known->cut_peers = 0;
		known->cut_wide = known->cut_from_site = false;
		known->site = mdm_site_of_unit(svc->st, known->unit);
		known->split_rank = 0;
	}
}

static void begin_compare(struct mdm_service *svc, struct svc_sds *known, uint64_t now)
{
	if (!known->cut_peers != !known->torn_ns) {
		known->torn_ns = known->cut_peers ? now : 0;
		repair_look_again(svc); /* copies may have to go elsewhere, or not */
	}
	/* Those of older versions never tell. */
	known->told = known->counted_ns || now - known->torn_ns >= TELL_MS * SVC_MS;
	known->settled = known->told_ns && now - known->told_ns >= SETTLE_MS * SVC_MS;
	known->cut.now = known->cut_peers;
	known->cut.sure = true;
	known->yields.now = known->yields.sure = false;
}

/* Return: it has become certain, or is over. */
static bool ripen(struct svc_doubt *d, uint64_t now)
{
	if (!d->now || !d->since_ns)
		d->since_ns = d->now ? now : 0;
	if (!d->now == !d->ns || (d->now && (!d->sure || now - d->since_ns < CUT_MS * SVC_MS)))
		return false;
	d->ns = d->now ? now : 0;
	return true;
}

static void judge(struct mdm_service *svc, const Pb__Sds *sds, uint64_t now)
{
	struct svc_sds *known = svc_sds(svc, sds->id);

	if (ripen(&known->cut, now)) {
		repair_look_again(svc); /* copies can be built there again, or not */
		svc_trace(svc, ASH_LOG_WARN, "event=%s sds=\"%s\" peers=%u",
			  known->cut.ns ? "sds_cut_off" : "sds_reached_again", sds->name,
			  known->cut_peers);
	}
	if (ripen(&known->yields, now)) {
		repair_look_again(svc);
		svc_trace(svc, ASH_LOG_WARN, "event=%s sds=\"%s\" peers=%u clients=%u lost=%u",
			  known->yields.ns ? "sds_yields" : "sds_yields_no_more", sds->name,
			  known->cut_peers, known->clients, known->clients_lost);
	}
}

void links_look(struct mdm_service *svc, uint64_t now)
{
	links_of(svc)->looked_ns = now;
	begin_look(svc);
	each_link(svc, count_link);
	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		begin_compare(svc, svc_sds(svc, sds->id), now);
	split_rank_sites(svc);
	each_link(svc, compare);
	each_link(svc, yield_to_rank);
	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		judge(svc, sds, now);
}

void links_refresh(struct mdm_service *svc)
{
	uint64_t now = svc_now(svc);

	if (now - links_of(svc)->looked_ns >= FRESH_MS * SVC_MS)
		links_look(svc, now);
}

static bool is_undecided(const struct svc_sds *known, uint64_t now)
{
	return known && known->alive && known->settled && known->torn_ns &&
	       now - known->torn_ns >= TIE_MS * SVC_MS && !known->cut.ns && !known->yields.ns;
}

void links_tell_ties(struct mdm_service *svc, const Pb__Sds *sds, Pb__QueryReply *q)
{
	const struct svc_sds *known = ash_htab_get(&svc->sdss, sds->id);
	uint64_t now = svc_now(svc);

	for (size_t i = 0; is_undecided(known, now) && i < known->unheards; i++) {
		const struct svc_sds *peer = ash_htab_get(&svc->sdss, known->unheard[i].sds);

		if (!is_undecided(peer, now) || (peer->id < known->id && names(peer, known->id)) ||
		    encryption_refuses_sds(svc, sds->id) || encryption_refuses_sds(svc, peer->id))
			continue;
		mdm_reason_add(
			q, MDM_WARNING, "SDS_LINK_BROKEN", "sds", sds->name,
			"SDS \"%s\" does not reach SDS \"%s\": check the network between them",
			sds->name, mdm_name(svc->st, PB__KIND__KIND_SDS, peer->id));
		return;
	}
}

static uint32_t sole_replicas(const struct mdm_state *st, uint64_t sds)
{
	uint32_t count = 0;

	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		const struct mdm_rows *rows = mdm_rows(st, pool->id);

		for (uint32_t pg = 0; pool->had_volume && pg < rows->pg_count; pg++) {
			const struct mdm_row *row = &rows->row[pg];

			count += mdm_row_in_sync(row) == 1 &&
				 mdm_device(st, row->replica[row->primary - 1].device)->sds == sds;
		}
	}
	return count;
}

void links_tell_cut(struct mdm_service *svc, const Pb__Sds *sds, Pb__QueryReply *q)
{
	const struct svc_sds *known = ash_htab_get(&svc->sdss, sds->id);
	char stranded[256] = "";
	uint32_t sole;

	/* PLAINTEXT_REFUSED names that cause, and the network is not at fault. */
	if (!known || (!known->cut.ns && !known->yields.ns) || encryption_refuses_sds(svc, sds->id))
		return;
	sole = sole_replicas(svc->st, sds->id);
	if (sole)
		snprintf(stranded, sizeof(stranded),
			 ". It has the only in-sync replica of %u PG%s, whose I/O may wait until "
			 "its link or MTU is repaired; restarting it does not help, and removing "
			 "it loses data",
			 ASH_PLURAL(sole));
	mdm_reason_add(q, MDM_DEGRADED, "SDS_PARTITIONED", "sds", sds->name,
		       "SDS \"%s\" is partitioned from %u peers %s: check the network between the "
		       "SDSs%s",
		       sds->name, known->cut_peers,
		       known->cut.ns ? "but reachable from the MDM" : "that more clients can reach",
		       stranded);
}

static bool is_broken(struct mdm_service *svc, uint64_t a, uint64_t b)
{
	return alive(svc, a) && alive(svc, b) &&
	       (names(svc_sds(svc, a), b) || names(svc_sds(svc, b), a));
}

/* If they hear each other it is not the network. */
bool links_blame(struct mdm_service *svc, uint64_t accuser, uint64_t accused)
{
	const struct svc_sds *a = svc_sds(svc, accuser), *b = svc_sds(svc, accused);

	return is_broken(svc, accuser, accused) &&
	       (worse(a, b) || (a->yields.ns && gives_way(a, b)));
}

/* Whether or not the MDM has heard those peers. */
static bool misses_two_units(struct mdm_service *svc, const struct svc_sds *known)
{
	uint64_t unit = 0;

	for (size_t i = 0; i < known->unheards; i++) {
		const Pb__Sds *peer = mdm_sds(svc->st, known->unheard[i].sds);

		if (!peer || !peer->up)
			continue;
		if (unit && unit != mdm_unit_of_sds(peer))
			return true;
		unit = mdm_unit_of_sds(peer);
	}
	return false;
}

/*
 * A dropped replica misses the next write and cannot be taken back, so a wrong guess leaves the PG
 * to an SDS that nobody reaches.
 */
bool links_await_evidence(struct mdm_service *svc, uint64_t accuser, uint64_t accused)
{
	const struct svc_sds *a = svc_sds(svc, accuser), *b = svc_sds(svc, accused);
	uint64_t now = svc_now(svc), torn_ns = a->torn_ns > b->torn_ns ? a->torn_ns : b->torn_ns;
	bool named = names(a, accused) != NULL;

	if (now - b->heard_ns >= LATE_MS * SVC_MS)
		return false;
	if (!a->told_ns || svc_is_silent(svc, accuser))
		return true;
	/* To a new leader, one that has yet to register looks like one that has died. */
	if (svc_is_silent(svc, accused))
		return named && (b->heard || misses_two_units(svc, a));
	if (!is_broken(svc, accuser, accused) || links_blame(svc, accuser, accused) ||
	    links_blame(svc, accused, accuser))
		return false;
	/* The last look may predate the heartbeat that named the link. */
	return !a->torn_ns || !b->torn_ns || now - torn_ns < VERDICT_MS * SVC_MS;
}

bool links_ask_clients(struct mdm_service *svc, uint64_t sds)
{
	struct svc_sds *known = svc_sds(svc, sds);
	bool torn = known->cut_peers;

	for (size_t i = 0; i < known->unheards && !torn; i++)
		torn = alive(svc, known->unheard[i].sds);
	if (!torn)
		known->counted_ns = 0;
	return torn;
}

static const struct svc_sds *server_of(const struct mdm_service *svc, uint64_t device)
{
	const Pb__Device *dev = mdm_device(svc->st, device);
	const Pb__Sds *sds = dev ? mdm_sds(svc->st, dev->sds) : NULL;

	return sds && sds->up ? ash_htab_get(&svc->sdss, sds->id) : NULL;
}

uint64_t links_cut_ns(const struct mdm_service *svc, uint64_t device)
{
	const struct svc_sds *known = server_of(svc, device);

	return known ? known->cut.ns : 0;
}

/* One that was away was silent to everybody: that does not count. */
static uint32_t silent_ms(struct mdm_service *svc, const struct svc_sds *to,
			  const struct svc_sds *known)
{
	const struct svc_unheard *u = names(to, known->id);
	uint64_t since = to->told_ns > known->told_ns ? to->told_ns : known->told_ns;
	uint64_t ms = known->told_ns ? (svc_now(svc) - since) / SVC_MS : 0;

	if (!u)
		return 0;
	if (ms > u->ms)
		ms = u->ms;
	return ms ? (uint32_t)ms : 1;
}

bool links_known(const struct mdm_service *svc, uint64_t device)
{
	const struct svc_sds *known = server_of(svc, device);

	return known && known->told_ns;
}

uint32_t links_silent_ms(struct mdm_service *svc, uint64_t to, uint64_t device)
{
	const struct svc_sds *a = server_of(svc, to), *b = server_of(svc, device);

	return a && b ? silent_ms(svc, a, b) : 0;
}

bool links_apart(struct mdm_service *svc, uint64_t device, uint64_t other)
{
	return links_silent_ms(svc, device, other) || links_silent_ms(svc, other, device);
}

bool links_yields(struct mdm_service *svc, uint64_t device, uint64_t other)
{
	const struct svc_sds *a = server_of(svc, device), *b = server_of(svc, other);

	return a && b && a->yields.ns && gives_way(a, b) && is_broken(svc, a->id, b->id);
}

const struct controller links_controller = {
	.state_bytes = sizeof(struct svc_links),
	.tick = links_look,
};
