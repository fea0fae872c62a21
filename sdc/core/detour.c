// SPDX-License-Identifier: MIT
/*
 * The way round: an SDS that leads PGs and that we cannot reach, though the MDM and its peers can,
 * is sent requests by way of another SDS. No role changes for that. Meanwhile it is tried straight.
 *
 * What was sent, straight or not, may arrive late, also after we have sent it again. So whenever we
 * do not know what became of a request, the path to its SDS is raised before anything more is sent
 * there, by whichever way: the SDS then refuses what still has the old one.
 */
#include "common/base/log.h"
#include "sdc/core/sdc_int.h"

/* Servers know only those of their own protection domain. One that the map does not know may be of
 * any. */
static bool may_know(const struct sdc *sdc, uint64_t via, uint64_t sds)
{
	const struct ash_map_sds *a = ash_map_sds(sdc->map, via), *b = ash_map_sds(sdc->map, sds);

	return !a || !b || a->domain == b->domain;
}

static bool can_pass_on(const struct sdc_peer *via, const struct sdc_peer *for_peer)
{
	return via->sds != for_peer->sds && via->state == PEER_UP && !via->lost &&
	       may_know(via->sdc, via->sds, for_peer->sds);
}

/* Each in turn: the one that was tried last may not reach it either. */
static struct sdc_peer *choose(struct sdc_peer *peer)
{
	struct sdc *sdc = peer->sdc;
	struct sdc_peer *p = peer->tried ? peer->tried->next : NULL, *end;

	p = p ? p : sdc->peers;
	end = p;
	do {
		if (can_pass_on(p, peer))
			return p;
		p = p->next ? p->next : sdc->peers;
	} while (p != end);
	return NULL;
}

/* The first such SDS after that one in the map. */
static struct sdc_peer *next_after(struct sdc_peer *peer, uint64_t sds)
{
	struct sdc *sdc = peer->sdc;
	const struct ash_map_sds *s;

	while ((s = ash_map_next_sds(sdc->map, sds))) {
		struct sdc_peer *p;

		sds = s->id;
		if (s->id == peer->sds || !s->endpoints || !may_know(sdc, s->id, peer->sds))
			continue;
		p = sdc_peer_of(sdc, s->id, 0, &s->endpoint[0]);
		if (!p->lost)
			return p;
	}
	return NULL;
}

/* No connection to any that could: make one. Each in turn here, too: a whole rack may be as far
 * away, and its first SDSs are tried anew before the last ones have been. */
static struct sdc_peer *another(struct sdc_peer *peer)
{
	struct sdc_peer *p = next_after(peer, peer->asked ? peer->asked - 1 : 0);

	p = p ? p : next_after(peer, 0);
	peer->asked = p ? p->sds : 0;
	return p;
}

struct sdc_peer *sdc_detour(struct sdc_peer *peer)
{
	if (!peer->lost || peer->sdc->renewing)
		return peer;
	peer->wanted_ns = sdc_now(peer->sdc);
	if (!peer->via || !can_pass_on(peer->via, peer)) {
		peer->via = choose(peer);
		if (!peer->via)
			peer->via = another(peer);
	}
	return peer->via ? peer->via : peer;
}

/* What waits for a connection to it goes out, or waits on if nobody can pass it on. */
static void go_round(struct sdc_peer *peer)
{
	struct ash_list waiting, *l;

	ash_list_init(&waiting);
	while ((l = ash_list_pop(&peer->waiting)))
		ash_list_push_back(&waiting, l);
	while ((l = ash_list_pop(&waiting)))
		sdc_req_dispatch(ash_container_of(l, struct sdc_req, link));
}

static void lose(struct sdc_peer *peer)
{
	struct sdc *sdc = peer->sdc;

	if (peer->lost)
		return;
	peer->lost = true;
	peer->via = peer->tried = NULL;
	peer->wanted_ns = sdc_now(sdc);
	sdc_trace(sdc, ASH_LOG_WARN,
		  "event=sds_not_reached sds=%llu note=\"its requests go by way of other SDSs\"",
		  (unsigned long long)peer->sds);
}

void sdc_detour_check(struct sdc_peer *peer, uint64_t now)
{
	if (ash_list_empty(&peer->waiting) ||
	    (!peer->lost && now < peer->gone_ns + ASH_SDC_DETOUR_MS * MS))
		return;
	lose(peer);
	go_round(peer);
}

/* What it has not answered comes back when the connection has ended, which is near. */
void sdc_detour_silent(struct sdc_peer *peer)
{
	lose(peer);
}

void sdc_detour_over(struct sdc_peer *peer)
{
	if (!peer->lost)
		return;
	peer->lost = false;
	peer->via = peer->tried = NULL;
	sdc_trace(peer->sdc, ASH_LOG_NOTICE, "event=sds_reached_again sds=%llu",
		  (unsigned long long)peer->sds);
}

void sdc_detour_unknown(struct sdc_peer *to)
{
	if (to->path == UINT16_MAX)
		sdc_renew(to->sdc);
	else
		to->raise = true;
}

void sdc_detour_failed(struct sdc_req *req, bool passed_on)
{
	struct sdc_peer *to = req->target;

	if (!to)
		return;
	if (passed_on)
		sdc_detour_unknown(to);
	if (to->via == req->peer) {
		to->tried = to->via;
		to->via = NULL;
	}
}

/* Those of a list that were to be passed on. */
static void take_passed(struct ash_list *from, struct ash_list *to)
{
	ash_list_each_safe(l, from) {
		struct sdc_req *req = ash_container_of(l, struct sdc_req, link);

		if (!req->target)
			continue;
		req->placed = false;
		sdc_detour_failed(req, req->state == REQ_SENT);
		ash_list_remove(&req->link);
		ash_list_push_back(to, &req->link);
	}
}

void sdc_detour_down(struct sdc_peer *via)
{
	struct ash_list back, *l;

	ash_list_init(&back);
	take_passed(&via->inflight, &back);
	take_passed(&via->waiting, &back);
	while ((l = ash_list_pop(&back))) {
		struct sdc_req *req = ash_container_of(l, struct sdc_req, link);

		req->state = REQ_BACKOFF; /* on no list */
		sdc_req_copy_back(req);
		via->sdc->stats.retries++;
		sdc_req_dispatch(req);
	}
}
