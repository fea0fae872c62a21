// SPDX-License-Identifier: MIT
/* Pushes map deltas and leader changes to sessions. */
#include "common/base/check.h"
#include "mdm/core/control/data_keys.h"
#include "mdm/core/request/request.h"

void svc_push_soon(struct mdm_service *svc)
{
	uint64_t now = svc_now(svc);

	if (!ash_timer_is_set(&svc->push_timer) || svc->push_timer.deadline_ns > now)
		ash_timer_set(svc->port->timers, &svc->push_timer, now);
}

void svc_follow(struct mdm_session *s, uint64_t version)
{
	s->follows = true;
	s->sent_version = version;
	s->seen_version = 0;
	svc_push_soon(s->svc);
}

/* The last delta made for an SDS; the others of its domain mostly need the same. */
struct delta {
	uint64_t domain, have;
	Pb__Map *map;
};

static void push_map(struct mdm_session *s, Pb__Map *map)
{
	Pb__Push push = PB__PUSH__INIT;

	/* A delta continues where the session's last map ended. */
	ASH_ASSERT_SLOW(!map->base_version || map->base_version == s->sent_version);
	push.p_case = PB__PUSH__P_MAP;
	push.map = map;
	s->sent_version = map->version;
	s->sent_place = map->place_version;
	s->told_ns = svc_now(s->svc);
	if (!map->base_version)
		s->whole_ns = svc_now(s->svc);
	s->svc->port->push(s->svc->port, s, &push);
}

static void push_sds(struct mdm_session *s, struct delta *last)
{
	const Pb__Sds *sds = mdm_sds(s->svc->st, s->sds);
	uint64_t domain = sds ? sds->domain : 0;

	if (!last->map || last->domain != domain || last->have != s->sent_version) {
		if (last->map)
			pb__map__free_unpacked(last->map, NULL);
		last->map = mdm_map_for(s->svc->st, MDM_FOR_SDS, s->sds, s->sent_version);
		last->domain = domain;
		last->have = s->sent_version;
	}
	push_map(s, last->map);
}

static bool is_news(const Pb__Map *map)
{
	return !map->base_version || map->system || map->n_sdss || map->n_devices || map->n_pools ||
	       map->n_rows || map->n_volumes || map->n_sdcs || map->n_mappings || map->n_mdms ||
	       map->n_removed;
}

/*
 * An SDC is seldom told of versions that change nothing for it: its next delta covers them. But its
 * flushes wait for the number when a server has a newer one, and there may be no MDM to ask then.
 * Return: it is to be told later.
 */
static bool push_sdc(struct mdm_session *s)
{
	bool due = svc_now(s->svc) >= s->told_ns + SVC_NUMBER_MS * SVC_MS;
	Pb__Map *map;

	/* Looking takes its time, and nothing has changed since. */
	if (s->seen_version == s->svc->st->version && !(s->number_due && due))
		return s->number_due;
	map = mdm_map_for(s->svc->st, MDM_FOR_SDC, s->sdc, s->sent_version);
	if (is_news(map) || (map->place_version > s->sent_place && due))
		push_map(s, map);
	s->seen_version = map->version;
	s->number_due = map->place_version > s->sent_place;
	pb__map__free_unpacked(map, NULL);
	return s->number_due;
}

void on_push_timer(struct ash_timer *timer)
{
	struct mdm_service *svc = ash_container_of(timer, struct mdm_service, push_timer);
	uint64_t until = svc_now(svc) + SVC_MAPS_MS * SVC_MS;
	struct delta last = {0};
	bool later = false;

	svc->maps_ns = 0;
	data_keys_push_changes(svc);
	ash_list_each_safe(it, &svc->sessions) {
		struct mdm_session *s = ash_container_of(it, struct mdm_session, node);

		if (!s->follows || s->sent_version >= svc->st->version)
			continue;
		if (s->role == SVC_SDS)
			push_sds(s, &last);
		else
			later |= push_sdc(s);
		if (svc_now(svc) < until)
			continue;
		/* The next one is the first then: while the map changes, the same would get all. */
		if (it_next != &svc->sessions) {
			ash_list_remove(&svc->sessions);
			ash_list_push_back(it_next, &svc->sessions);
		}
		svc_push_soon(svc);
		break;
	}
	if (later && !ash_timer_is_set(&svc->push_timer))
		ash_timer_set(svc->port->timers, &svc->push_timer,
			      svc_now(svc) + SVC_NUMBER_MS * SVC_MS);
	if (last.map)
		pb__map__free_unpacked(last.map, NULL);
}

void push_leader(struct mdm_service *svc)
{
	Pb__Push push = PB__PUSH__INIT;

	push.p_case = PB__PUSH__P_LEADER_ADDRESS;
	push.leader_address = svc->leader_address;
	ash_list_each_safe(it, &svc->sessions) {
		struct mdm_session *s = ash_container_of(it, struct mdm_session, node);

		if (s->role == SVC_SDS || s->role == SVC_SDC)
			svc->port->push(svc->port, s, &push);
	}
}
