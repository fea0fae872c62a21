// SPDX-License-Identifier: MIT
/* Reports to the MDM and fetches the view. Without an MDM, the node keeps serving the last one. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/base/pb.h"
#include "proto/mgmt/ashlar.pb-c.h"
#include "sdt/shell/daemon.h"

#define CALL_MS 1000
#define BUSY_MS 500 /* without a tick; the MDM takes over after 2.5 s of silence */

static void take_view(struct sdt_daemon *d, const Pb__Targets *view)
{
	sdt_node_update(&d->node, ash_pb_clone(view), sdc_id(d->client.sdc));
	d->step_wanted = d->heartbeat_wanted = true;
}

static void on_refusal(struct sdt_daemon *d, const Pb__Error *error)
{
	static const Pb__Targets none = PB__TARGETS__INIT;

	if (error->code == ASH_E_NOT_LEADER || error->code == ASH_E_STALE ||
	    error->code == ASH_E_UNREACHABLE)
		return;
	if (strncmp(d->refusal, error->message, sizeof(d->refusal) - 1) != 0)
		ash_log(ASH_LOG_ERROR, "event=sdt_refused why=\"%s\"", error->message);
	snprintf(d->refusal, sizeof(d->refusal), "%s", error->message);
	/* It was removed or replaced, and would get no further updates. */
	if ((error->code == ASH_E_NOT_FOUND || error->code == ASH_E_IN_USE) &&
	    d->node.view->version)
		take_view(d, &none);
}

static void on_reply(void *arg, int result, const Pb__Reply *reply)
{
	struct sdt_daemon *d = arg;

	d->heartbeat_in_flight = false;
	if (result || d->closing)
		return;
	if (reply->error && reply->error->code) {
		on_refusal(d, reply->error);
		return;
	}
	if (reply->r_case != PB__REPLY__R_TARGETS)
		return;
	if (reply->targets->version != d->node.view->version)
		take_view(d, reply->targets);
	sdt_node_unreached(&d->node, reply->targets->unreached, reply->targets->n_unreached);
	d->wanted_count = MIN(reply->targets->n_wanted, SDT_WANTED_MAX);
	for (size_t i = 0; i < d->wanted_count; i++)
		d->wanted[i] = reply->targets->wanted[i];
	sdt_node_set_spaces(&d->node, reply->targets->spaces, reply->targets->n_spaces);
	d->refusal[0] = '\0';
	d->answered_ms = sdt_now_ms(&d->node);
	d->answers++;
	d->step_wanted = true;
	if (d->answers > 1)
		return;
	sdt_portals_start(d);
	ash_log(ASH_LOG_NOTICE, "event=sdt_ready portals=%u", d->portal_count);
}

/* The regular heartbeat fetches the view, so that only one request for it is in flight. */
static void on_interim_reply(void *arg, int result, const Pb__Reply *reply)
{
	struct sdt_daemon *d = arg;

	if (!result && d->answers && reply->r_case == PB__REPLY__R_TARGETS)
		d->answered_ms = sdt_now_ms(&d->node);
}

static int compare_reports(const void *a, const void *b)
{
	uint64_t x = (*(Pb__UnitReport *const *)a)->volume,
		 y = (*(Pb__UnitReport *const *)b)->volume;

	return (x > y) - (x < y);
}

/* Return: how many. */
static size_t list_reservations(struct sdt_daemon *d, Pb__ReservationState *list[SDT_WANTED_MAX])
{
	size_t count = 0;

	ash_list_each(l, &d->node.units) {
		const struct sdt_unit *unit = ash_container_of(l, struct sdt_unit, link);

		for (size_t i = 0; i < d->wanted_count && count < SDT_WANTED_MAX; i++)
			if (d->wanted[i] == unit->volume && sdt_volume_lu(unit))
				list[count++] = sdt_reservations_describe(sdt_volume_lu(unit),
									  unit->volume);
	}
	return count;
}

static void send_with_units(struct sdt_daemon *d, Pb__TargetHeartbeat *body, bool interim)
{
	size_t room = d->node.view->n_publications + d->node.view->n_groups + 1;
	ash_auto_free Pb__UnitReport *units = ash_xcalloc(room, sizeof(*units));
	ash_auto_free Pb__UnitReport **list = ash_xcalloc(room, sizeof(void *));
	ash_auto_free uint64_t *awaited = ash_xcalloc(room, sizeof(*awaited));
	ash_auto_free uint64_t *suspected = ash_xcalloc(room, sizeof(*suspected));
	struct ash_ctl *ctl = ash_mgmt_ctl(d->client.mgmt);
	Pb__Request req = PB__REQUEST__INIT;

	ash_list_each(l, &d->node.units) {
		const struct sdt_unit *unit = ash_container_of(l, struct sdt_unit, link);

		list[body->n_units] = &units[body->n_units];
		body->n_units += sdt_volume_report(unit, &units[body->n_units]);
	}
	ash_list_each(l, &d->node.targets) {
		const struct sdt_target *target = ash_container_of(l, struct sdt_target, link);

		list[body->n_units] = &units[body->n_units];
		body->n_units += sdt_group_report(target, &units[body->n_units]);
		if (!target->pub || sdt_target_is_ours(target))
			continue;
		if (sdt_target_is_awaited(target))
			awaited[body->n_awaited++] = target->id;
		else if (sdt_target_is_suspected(target))
			suspected[body->n_suspected++] = target->id;
	}
	qsort(list, body->n_units, sizeof(void *), compare_reports);
	body->units = list;
	body->awaited = awaited;
	body->suspected = suspected;
	req.r_case = PB__REQUEST__R_TARGET_HEARTBEAT;
	req.target_heartbeat = body;
	ctl->ops->call(ctl, &req, CALL_MS, interim ? on_interim_reply : on_reply, d);
	body->units = NULL;
	body->awaited = body->suspected = NULL;
}

/* Return: how many. They borrow from @node. */
static size_t list_refusals(struct sdt_node *node, Pb__RefusedLogin logins[SDT_REFUSALS],
			    Pb__RefusedLogin *list[SDT_REFUSALS])
{
	size_t count = 0;

	for (struct sdt_refusal *r = node->refusals; r < node->refusals + SDT_REFUSALS; r++) {
		Pb__RefusedLogin *login = &logins[count];

		if (!r->target)
			continue;
		pb__refused_login__init(login);
		login->volume = r->target;
		login->initiator = r->initiator;
		login->address = r->login.host;
		login->reason = (char *)r->why;
		login->age_ms = sdt_now_ms(node) - r->login.at_ms;
		list[count++] = login;
	}
	return count;
}

static void send_heartbeat(struct sdt_daemon *d, bool interim)
{
	Pb__TargetCounters *counters[] = {&d->node.counters[PB__TARGET_PROTOCOL__TARGET_ISCSI],
					  &d->node.counters[PB__TARGET_PROTOCOL__TARGET_NVME_TCP]};
	Pb__TargetHeartbeat body = PB__TARGET_HEARTBEAT__INIT;
	Pb__RefusedLogin refused[SDT_REFUSALS], *refused_list[SDT_REFUSALS];
	Pb__ReservationState *reservations[SDT_WANTED_MAX];
	Pb__FloatingReport *floating[ASH_FLOATING_MAX];
	Pb__Portal *portals[ASH_PORTAL_KINDS][SDT_PORTALS_MAX];
	size_t counts[ASH_PORTAL_KINDS] = {0};

	for (struct sdt_portal *p = d->portals; p < d->portals + d->portal_count; p++)
		portals[p->kind][counts[p->kind]++] = sdt_portal_report(p);
	body.have_version = d->node.view->version;
	body.portals = portals[ASH_PORTAL_PLAIN];
	body.n_portals = counts[ASH_PORTAL_PLAIN];
	body.tls_portals = portals[ASH_PORTAL_TLS];
	body.n_tls_portals = counts[ASH_PORTAL_TLS];
	body.rdma_portals = portals[ASH_PORTAL_RDMA];
	body.n_rdma_portals = counts[ASH_PORTAL_RDMA];
	body.counters = counters;
	body.n_counters = 2;
	body.refused = refused_list;
	body.n_refused = list_refusals(&d->node, refused, refused_list);
	body.stopping = d->stopping;
	body.quiet = sdt_now_ms(&d->node) - d->node.heard_ms >= SDT_QUIET_MS;
	/* An interim heartbeat may be sent from a callback of the data client. */
	if (!interim && d->node.self && d->node.self->fault == PB__TARGET_FAULT__FAULT_STORAGE)
		body.reaches_storage = sdc_probe_domains(d->client.sdc);
	body.reservations = reservations;
	body.n_reservations = list_reservations(d, reservations);
	body.floating = floating;
	body.n_floating = sdt_floating_report(d, floating);
	body.census = sdt_census_take(&d->node);
	send_with_units(d, &body, interim);
	ash_pb_free(body.census);
	for (size_t i = 0; i < body.n_reservations; i++)
		ash_pb_free(reservations[i]);
}

static bool may_send(const struct sdt_daemon *d)
{
	return !d->closing && sdc_id(d->client.sdc);
}

void sdt_heartbeat(struct sdt_daemon *d)
{
	d->heartbeat_wanted = d->heartbeat_in_flight;
	if (d->heartbeat_in_flight || !may_send(d))
		return;
	d->heartbeat_in_flight = true;
	send_heartbeat(d, false);
}

void sdt_heartbeat_if_busy(struct sdt_daemon *d)
{
	uint64_t now = sdt_now_ms(&d->node);

	if (now - d->ticked_ms < BUSY_MS || !may_send(d))
		return;
	d->ticked_ms = now;
	send_heartbeat(d, true);
}
