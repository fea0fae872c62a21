// SPDX-License-Identifier: MIT
/*
 * These hosts are only reported. Their volume stays where it is, because other hosts use it there,
 * and because an iSCSI login is redirected before it has been authenticated.
 */
#include "common/map/targets/stranded.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/pb.h"
#include "mdm/core/control/targets/targets.h"
#include "mdm/core/state/reasons.h"

#define FRESH_MS 5000	 /* an owner's census is evidence for so long */
#define EXPIRY_MS 120000 /* of a host that partial lists have not repeated */
#define EVENT_GAP_MS 60000
#define NAMED_HOSTS 10
#define TEXT_BYTES 700

/* Whether the owner of @host's target serves it, and has not seen the host. */
static bool is_missed(struct mdm_service *svc, const Pb__WaitingHost *host)
{
	const Pb__Publication *target = mdm_target_or_unit(svc->st, host->volume);
	const Pb__UnitReport *report = target ? targets_unit_report(svc, target) : NULL;
	const struct stranded_census *c;

	if (!report || !report->served || target->generation != host->generation)
		return false;
	c = &targets_of(svc)->stranded.nodes[mdm_target_node(svc->st, target->owner)->index];
	if (!c->census || c->sdc != target->owner || svc_now(svc) - c->at_ns > FRESH_MS * SVC_MS ||
	    c->census->uptime_ms < MIN(host->age_ms, ASH_CENSUS_MEMORY_MS))
		return false;
	return !c->census->n_arrived ||
	       !bsearch(&host->key, c->census->arrived, c->census->n_arrived, sizeof(uint64_t),
			ash_census_compare);
}

static bool is_current(struct mdm_service *svc, const struct stranded_host *h)
{
	const Pb__TargetNode *node = mdm_target_node(svc->st, h->sdc);

	return node && node->up && svc_now(svc) - h->at_ns < EXPIRY_MS * SVC_MS &&
	       is_missed(svc, h->host);
}

static const Pb__Publication *explain(struct mdm_service *svc, const struct stranded_host *h,
				      char text[TEXT_BYTES])
{
	const Pb__Publication *target = mdm_target_or_unit(svc->st, h->host->volume);

	snprintf(
		text, TEXT_BYTES,
		"host %.223s at %.45s reaches target node \"%s\" but not \"%s\", which owns %s \"%s\"; "
		"check its network and its logins to that node",
		h->host->initiator, h->host->address, mdm_name(svc->st, PB__KIND__KIND_SDC, h->sdc),
		mdm_name(svc->st, PB__KIND__KIND_SDC, target->owner), mdm_target_noun(target),
		mdm_target_label(svc->st, target));
	return target;
}

/* One broken link strands a host on many volumes, which the status lists. */
static void raise_event(struct mdm_service *svc, const struct stranded_host *h)
{
	struct svc_stranded *s = &targets_of(svc)->stranded;
	char object[80], text[TEXT_BYTES];

	if (s->event_ns && h->at_ns - s->event_ns < EVENT_GAP_MS * SVC_MS)
		return;
	s->event_ns = h->at_ns;
	snprintf(object, sizeof(object), "sdc:%s",
		 mdm_name(svc->st, PB__KIND__KIND_SDC, explain(svc, h, text)->owner));
	proposer_raise(svc, PROPOSER_EVENT, PB__SEVERITY__SEV_WARNING, "TARGET_HOST_STRANDED",
		       object, text);
}

static void remember(struct mdm_service *svc, const Pb__WaitingHost *host, uint64_t sdc,
		     uint64_t now)
{
	struct svc_stranded *s = &targets_of(svc)->stranded;
	size_t i = 0;

	while (i < s->count && s->hosts[i].host->key != host->key)
		i++;
	if (i == STRANDED_MAX)
		return;
	if (i < s->count)
		ash_pb_free(s->hosts[i].host);
	s->hosts[i] = (struct stranded_host){ash_pb_clone(host), sdc, now};
	if (i == s->count)
		raise_event(svc, &s->hosts[s->count++]);
}

void stranded_take(struct mdm_service *svc, const Pb__TargetNode *node,
		   const Pb__HostCensus *census)
{
	struct svc_stranded *s = &targets_of(svc)->stranded;
	uint64_t now = svc_now(svc);
	size_t kept = 0;

	ash_pb_free(s->nodes[node->index].census);
	s->nodes[node->index] = (struct stranded_census){node->sdc, now, ash_pb_clone(census)};
	for (size_t i = 0; i < census->n_waiting; i++)
		if (is_missed(svc, census->waiting[i]))
			remember(svc, census->waiting[i], node->sdc, now);
	for (size_t i = 0; i < s->count; i++) {
		const struct stranded_host *h = &s->hosts[i];
		bool gone = h->sdc == node->sdc && h->at_ns != now && !census->partial;

		if (!gone && is_current(svc, h))
			s->hosts[kept++] = *h;
		else
			ash_pb_free(h->host);
	}
	s->count = kept;
}

void stranded_describe(struct mdm_service *svc, Pb__Targets *t)
{
	const struct svc_stranded *s = &targets_of(svc)->stranded;

	for (const struct stranded_host *h = s->hosts; h < s->hosts + s->count; h++) {
		const Pb__Publication *target = mdm_target_or_unit(svc->st, h->host->volume);
		Pb__WaitingHost *host;

		if (!is_current(svc, h))
			continue;
		t->stranded = mdm_list_grow(t->stranded, t->n_stranded);
		host = t->stranded[t->n_stranded++] = ash_pb_clone(h->host);
		host->key = 0;
		mdm_set_string(&host->node, mdm_name(svc->st, PB__KIND__KIND_SDC, h->sdc));
		mdm_set_string(&host->owner, mdm_name(svc->st, PB__KIND__KIND_SDC, target->owner));
		mdm_set_string(&host->volume_name, mdm_target_label(svc->st, target));
	}
}

static void stranded_health(struct mdm_service *svc, Pb__QueryReply *q)
{
	const struct svc_stranded *s = &targets_of(svc)->stranded;
	char text[TEXT_BYTES];
	size_t count = 0;

	for (const struct stranded_host *h = s->hosts; h < s->hosts + s->count; h++) {
		const char *owner;

		if (!is_current(svc, h) || count++ >= NAMED_HOSTS)
			continue;
		owner = mdm_name(svc->st, PB__KIND__KIND_SDC, explain(svc, h, text)->owner);
		mdm_reason_add(q, MDM_WARNING, "TARGET_HOST_STRANDED", "sdc", owner, "%s", text);
	}
	if (count > NAMED_HOSTS)
		mdm_reason_add(q, MDM_WARNING, "TARGET_HOST_STRANDED", NULL, NULL,
			       "in %zu more cases, a host does not reach the owner",
			       count - NAMED_HOSTS);
}

void stranded_forget(struct svc_stranded *s)
{
	for (size_t i = 0; i <= MDM_TARGET_NODES_MAX; i++)
		ash_pb_free(s->nodes[i].census);
	for (size_t i = 0; i < s->count; i++)
		ash_pb_free(s->hosts[i].host);
}

const struct controller stranded_controller = {
	.report = stranded_health,
};
