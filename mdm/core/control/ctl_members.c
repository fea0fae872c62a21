/* SPDX-License-Identifier: MIT */
/* Makes the members of the log those that the map lists: see members.h. */
#include <stdio.h>
#include <string.h>

#include "mdm/core/control/control.h"
#include "mdm/core/state/members.h"

#define HEAR_MS 500

/* Somebody who was to join or go, and could not yet. */
#define SVC_MEMBER_TRIES 8
struct svc_member_try {
	uint64_t id;
	struct svc_backoff backoff;
	char why[ASH_ERROR_TEXT];
};

struct svc_members {
	struct svc_member_try tries[SVC_MEMBER_TRIES];
	uint64_t in_flight;	     /* the member whose step the shell is taking; 0 = none */
	uint64_t version, listed_ns; /* of the list of members, and since when this MDM knows it */
};

CONTROLLER_STATE(members, svc_members)

static size_t look(struct mdm_service *svc, struct mdm_peer *ret_peers)
{
	if (!svc->port->peers || !svc_serves(svc) || !svc->st->system)
		return 0;
	return svc->port->peers(svc->port, ret_peers, MEMBERS_PEERS_MAX);
}

uint32_t ctl_members_left(struct mdm_service *svc)
{
	struct mdm_peer peer[MEMBERS_PEERS_MAX];
	size_t peers = look(svc, peer);

	return peers ? members_left(svc->st, peer, peers) : 0;
}

const char *ctl_members_why(const struct mdm_service *svc, uint64_t id)
{
	for (size_t i = 0; i < SVC_MEMBER_TRIES; i++)
		if (id && members_of(svc)->tries[i].id == id)
			return members_of(svc)->tries[i].why;
	return "";
}

/* That of @id; else a free one, or the one that waits longest. */
static struct svc_member_try *try_of(struct mdm_service *svc, uint64_t id)
{
	struct svc_member_try *best = &members_of(svc)->tries[0];

	for (size_t i = 0; i < SVC_MEMBER_TRIES; i++) {
		struct svc_member_try *t = &members_of(svc)->tries[i];

		if (t->id == id)
			return t;
		if (best->id && (!t->id || t->backoff.until_ns < best->backoff.until_ns))
			best = t;
	}
	memset(best, 0, sizeof(*best));
	best->id = id;
	return best;
}

static void on_step(void *arg, const struct ash_error *err)
{
	struct mdm_service *svc = arg;
	struct svc_member_try *t = try_of(svc, members_of(svc)->in_flight);

	members_of(svc)->in_flight = 0;
	if (!ash_failed(err)) {
		memset(t, 0, sizeof(*t));
		return;
	}
	if (strcmp(t->why, err->message))
		svc_trace(svc, ASH_LOG_WARN, "event=mdm_member_waits id=%llu why=\"%s\"",
			  (unsigned long long)t->id, err->message);
	snprintf(t->why, sizeof(t->why), "%s", err->message);
	svc_backoff_more(svc, &t->backoff);
}

/* Who goes learns of it by the log, as long as it gets that. */
static bool have_heard(struct mdm_service *svc, uint64_t now)
{
	const struct mdm_table *t = &svc->st->table[PB__KIND__KIND_MDM];
	uint64_t version = t->count ? ((const Pb__MdmMember *)t->obj[0])->version : 0;

	if (version != members_of(svc)->version) {
		members_of(svc)->version = version;
		members_of(svc)->listed_ns = now;
	}
	return now >= members_of(svc)->listed_ns + HEAR_MS * SVC_MS;
}

static void ctl_members(struct mdm_service *svc, uint64_t now)
{
	struct mdm_step step[MEMBERS_PEERS_MAX];
	struct mdm_peer peer[MEMBERS_PEERS_MAX];
	size_t peers = members_of(svc)->in_flight ? 0 : look(svc, peer), steps;
	bool heard = have_heard(svc, now);

	if (!peers)
		return;
	steps = members_steps(svc->st, svc->own_id, peer, peers, step);

	for (size_t i = 0; i < steps; i++) {
		if (now < try_of(svc, step[i].id)->backoff.until_ns ||
		    (step[i].kind == MDM_STEP_REMOVE && !heard))
			continue;
		members_of(svc)->in_flight = step[i].id;
		svc->port->member_step(svc->port, &step[i], on_step, svc);
		return;
	}
}

const struct controller members_controller = {
	.state_bytes = sizeof(struct svc_members),
	.keeps_state = true,
	.tick = ctl_members,
};
