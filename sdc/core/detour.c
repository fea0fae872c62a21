// SPDX-License-Identifier: MIT
/* Relaying in libashlar. The rules are in common/shared/client/detour.h. */
#include "common/base/log.h"
#include "sdc/core/sdc_int.h"

/* Servers know only those of their own protection domain. One that the map does not know may be of
 * any. */
static bool may_know(const struct sdc *sdc, uint64_t via, uint64_t sds)
{
	const struct ash_map_sds *a = ash_map_sds(sdc->map, via), *b = ash_map_sds(sdc->map, sds);

	return !a || !b || a->domain == b->domain;
}

static struct sdc_peer *peer_of(struct ash_detour *detour)
{
	return ash_container_of(detour, struct sdc_peer, detour);
}

static bool can_relay(struct ash_detour *target, struct ash_detour *candidate)
{
	const struct sdc_peer *peer = peer_of(target), *via = peer_of(candidate);

	return via->sds != peer->sds && via->state == PEER_UP &&
	       may_know(via->sdc, via->sds, peer->sds);
}

static struct ash_detour *next_candidate(struct ash_detour *target, struct ash_detour *after)
{
	struct sdc_peer *next = after ? peer_of(after)->next : NULL;

	return next ? &next->detour : &peer_of(target)->sdc->peers->detour;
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
		if (!p->detour.lost)
			return p;
	}
	return NULL;
}

/* No connection to any that could: make one. Each in turn here, too: a whole rack may be as far
 * away, and its first SDSs are tried anew before the last ones have been. */
static struct ash_detour *another(struct ash_detour *target)
{
	struct sdc_peer *peer = peer_of(target);
	struct sdc_peer *p = next_after(peer, peer->asked ? peer->asked - 1 : 0);

	p = p ? p : next_after(peer, 0);
	peer->asked = p ? p->sds : 0;
	return p ? &p->detour : NULL;
}

struct sdc_peer *sdc_detour(struct sdc_peer *peer)
{
	static const struct ash_detour_ops ops = {
		.next = next_candidate, .can_relay = can_relay, .connect = another};

	if (!peer->detour.lost || peer->sdc->renewing)
		return peer;
	return peer_of(ash_detour_route(&peer->detour, &ops, sdc_now(peer->sdc)));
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

	if (peer->detour.lost)
		return;
	ash_detour_begin(&peer->detour, sdc_now(sdc));
	sdc_trace(sdc, ASH_LOG_WARN,
		  "event=sds_not_reached sds=%llu note=\"its requests go by way of other SDSs\"",
		  (unsigned long long)peer->sds);
}

void sdc_detour_check(struct sdc_peer *peer, uint64_t now)
{
	if (ash_list_empty(&peer->waiting) ||
	    (!peer->detour.lost && now < peer->gone_ns + ASH_SDC_DETOUR_MS * MS))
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
	if (!ash_detour_end(&peer->detour))
		return;
	sdc_trace(peer->sdc, ASH_LOG_NOTICE, "event=sds_reached_again sds=%llu",
		  (unsigned long long)peer->sds);
}

void sdc_detour_unknown(struct sdc_peer *to)
{
	if (to->path == UINT16_MAX)
		sdc_renew(to->sdc);
	else
		ash_detour_fence(&to->detour);
}

void sdc_detour_failed(struct sdc_req *req, bool passed_on)
{
	struct sdc_peer *to = req->target;

	if (!to)
		return;
	if (passed_on)
		sdc_detour_unknown(to);
	ash_detour_relay_failed(&to->detour, &req->peer->detour);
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
