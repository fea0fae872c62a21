// SPDX-License-Identifier: MIT
/*
 * Finds where clients run. An SDS is on a client's host if the client connects to the leader from
 * the same address as the SDS, or from one of the SDS's data addresses. A wrong answer costs only
 * time.
 */
#include <string.h>

#include "common/base/address.h"
#include "common/base/clean.h"
#include "mdm/core/apply/locality.h"
#include "mdm/core/control/locate.h"
#include "mdm/core/state/index.h"
#include "mdm/core/state/reasons.h"
#include "mdm/core/state/sites.h"

#define LOOK_MS 250
#define SDCS_PER_LOOK 16

struct svc_locate {
	uint64_t last_sdc, look_ns;
};

CONTROLLER_STATE(locate, svc_locate)

static bool is_address(const ProtobufCBinaryData *ip, const char *source)
{
	char text[INET6_ADDRSTRLEN];
	bool v4 = ip->len == 16 && ash_ip_is_v4(ip->data);

	return ip->len == 16 &&
	       inet_ntop(v4 ? AF_INET : AF_INET6, ip->data + (v4 ? 12 : 0), text, sizeof(text)) &&
	       !strcmp(text, source);
}

static bool has_address(const Pb__Sds *sds, const char *source)
{
	for (size_t i = 0; i < sds->n_extra_addresses; i++)
		if (is_address(&sds->extra_addresses[i]->ip, source))
			return true;
	return sds->n_endpoints && is_address(&sds->endpoints[0]->ip, source);
}

static bool lists(const Pb__Location *location, uint64_t sds)
{
	for (size_t i = 0; location && i < location->n_local_sds; i++)
		if (location->local_sds[i] == sds)
			return true;
	return false;
}

/* The SDSs that are connected, with their sessions. */
static struct ash_htab sds_sessions(struct mdm_service *svc)
{
	struct ash_htab sessions = {0};

	ash_list_each(it, &svc->sessions) {
		struct mdm_session *s = ash_container_of(it, struct mdm_session, node);

		if (s->sds && ash_htab_put(&sessions, s->sds, s))
			abort();
	}
	return sessions;
}

void locate_client(const struct mdm_session *s, const Pb__Location *known,
		   struct locate_result *ret_found)
{
	const struct mdm_state *st = s->svc->st;
	const Pb__Sdc *sdc = mdm_sdc(st, s->sdc);
	const char *source = s->principal.source;
	struct ash_htab sessions = sds_sessions(s->svc);
	Pb__Location *found = &ret_found->location;

	pb__location__init(found);
	found->local_sds = ret_found->local_sds;
	found->site = sdc->site;
	MDM_EACH(st, PB__KIND__KIND_SDS, Pb__Sds, sds) {
		const struct mdm_session *of_sds = ash_htab_get(&sessions, sds->id);
		bool same_source =
			of_sds ? !strcmp(of_sds->principal.source, source) : lists(known, sds->id);
		const char *site;

		if (!*source || found->n_local_sds == ASH_LOCAL_SDS_MAX ||
		    !(same_source || has_address(sds, source)))
			continue;
		/* An address can be that of a router, so the administrator's word counts more. */
		site = sds->fault_set ? mdm_site_of_unit(st, sds->fault_set) : "";
		if (*sdc->site && *site && strcmp(site, sdc->site) != 0)
			continue;
		found->local_sds[found->n_local_sds++] = sds->id;
		if (!*found->site)
			found->site = (char *)site;
	}
	ash_htab_done(&sessions);
}

/* Of several processes the first, so that the answer does not alternate. */
static const struct mdm_session *next_client(const struct mdm_service *svc, uint64_t after)
{
	const struct mdm_session *next = NULL;

	ash_list_each(it, &svc->sessions) {
		const struct mdm_session *s = ash_container_of(it, struct mdm_session, node);

		if (s->sdc > after && (!next || s->sdc < next->sdc) && mdm_sdc(svc->st, s->sdc))
			next = s;
	}
	return next;
}

static void update(struct mdm_service *svc, const struct mdm_session *s)
{
	Pb__CmdSdcLocate body = PB__CMD_SDC_LOCATE__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	struct locate_result found;
	bool outdated = false;

	MDM_EACH_BY(svc->st, MDM_MAPPINGS_BY_SDC, s->sdc, Pb__Mapping, m) {
		if (m->epoch == m->created) /* its first open will tell */
			continue;
		if (!body.location)
			locate_client(s, m->location, &found);
		body.location = &found.location;
		outdated |= !mdm_location_equal(m->location, body.location);
	}
	if (!outdated)
		return;
	body.sdc = s->sdc;
	cmd.c_case = PB__COMMAND__C_SDC_LOCATE;
	cmd.sdc_locate = &body;
	proposer_submit(svc, PROPOSER_LOCATE, &cmd, NULL, NULL);
}

/* Updates the locations of open mappings, once some pool has read from the nearest replica. */
static void ctl_locate(struct mdm_service *svc, uint64_t now)
{
	struct svc_locate *own = locate_of(svc);

	if (!svc->st->system->replica_reads || now < own->look_ns ||
	    proposer_in_flight(svc, PROPOSER_LOCATE))
		return;
	own->look_ns = now + LOOK_MS * SVC_MS;
	for (unsigned i = 0; i < SDCS_PER_LOOK; i++) {
		const struct mdm_session *s = next_client(svc, own->last_sdc);

		own->last_sdc = s ? s->sdc : 0;
		if (!s)
			break;
		update(svc, s);
	}
}

static bool forgoes_nearest_reads(const struct mdm_state *st, const Pb__Mapping *m)
{
	const Pb__Volume *vol = m->shared ? mdm_volume(st, m->volume) : NULL;

	return vol && !vol->owner &&
	       mdm_pool(st, vol->pool)->read_from == PB__READ_FROM__READ_NEAREST;
}

/* Names a volume whose last mapping is still shared, which keeps its reads on the primaries. */
static void locate_health(struct mdm_service *svc, Pb__QueryReply *q)
{
	const struct mdm_state *st = svc->st;
	struct ash_htab sole = {0}; /* by volume: its mapping, or @st if it has several */
	const Pb__Mapping *first = NULL;
	char others[48] = "";
	size_t count = 0;

	if (!st->system || !st->system->replica_reads)
		return;
	MDM_EACH(st, PB__KIND__KIND_MAPPING, Pb__Mapping, m)
		if (forgoes_nearest_reads(st, m) &&
		    ash_htab_put(&sole, m->volume, ash_htab_get(&sole, m->volume) ? (void *)st : m))
			abort();
	MDM_EACH(st, PB__KIND__KIND_MAPPING, Pb__Mapping, m)
		if (ash_htab_get(&sole, m->volume) == m && !count++)
			first = m;
	ash_htab_done(&sole);
	if (count > 1)
		snprintf(others, sizeof(others), " (and %zu more)", count - 1);
	if (first) {
		const char *volume = mdm_name(st, PB__KIND__KIND_VOLUME, first->volume);

		mdm_reason_add(
			q, MDM_WARNING, "MAPPING_STILL_SHARED", "volume", volume,
			"volume \"%s\"%s has one mapping but is shared, so it does not read "
			"from the nearest replica; run `ashlar mapping set %s %s --exclusive`",
			volume, others, volume, mdm_name(st, PB__KIND__KIND_SDC, first->sdc));
	}
}

const struct controller locate_controller = {
	.state_bytes = sizeof(struct svc_locate),
	.tick = ctl_locate,
	.report = locate_health,
};
