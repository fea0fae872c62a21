// SPDX-License-Identifier: MIT
/* Path status for the MDM. Reports are periodic, so a lost one is not repeated. */
#include <string.h>

#include "common/base/clean.h"
#include "common/map/paths/path_monitor.h"
#include "proto/mgmt/ashlar.pb-c.h"

#define TIMEOUT_MS 5000
#define INTERVAL_NS 2000000000ULL
#define INTERVAL_PER_PATH_NS 50000000ULL

static void *copy_of(const void *from, size_t bytes)
{
	return memcpy(ash_xcalloc(1, bytes), from, bytes);
}

Pb__PathReport *ash_path_report_new(void)
{
	Pb__PathReport report = PB__PATH_REPORT__INIT;

	return copy_of(&report, sizeof(report));
}

void ash_path_report_add(Pb__PathReport *report, uint64_t sds, const struct ash_paths *paths,
			 uint32_t active)
{
	for (unsigned i = 0; i < ASH_PATHS_MAX; i++) {
		const struct ash_path *path = &paths->path[i];
		Pb__PathStatus status = PB__PATH_STATUS__INIT;
		Pb__Endpoint endpoint = PB__ENDPOINT__INIT;

		if (!path->id)
			continue;
		endpoint.ip = (ProtobufCBinaryData){16, copy_of(path->ip, 16)};
		endpoint.port = path->port;
		endpoint.transport = path->transport;
		status.sds = sds;
		status.endpoint = copy_of(&endpoint, sizeof(endpoint));
		status.state = path->state;
		status.fault = path->fault;
		status.verdict = path->verdict;
		status.rtt_us = path->rtt_us;
		status.loss_permille = path->loss_permille;
		status.active = path->id == active;
		status.encrypted = status.active && path->encrypted;
		status.sent_bytes = path->sent_bytes;
		status.received_bytes = path->received_bytes;
		report->paths = ash_xrealloc(report->paths, (report->n_paths + 1) * sizeof(void *));
		report->paths[report->n_paths++] = copy_of(&status, sizeof(status));
	}
}

void ash_path_report_add_listener(Pb__PathReport *report, const struct ash_address *address,
				  int result)
{
	Pb__ListenerStatus status = PB__LISTENER_STATUS__INIT;
	Pb__SdsAddress at = PB__SDS_ADDRESS__INIT;
	const char *error = result < 0 ? strerror(-result) : "";

	at.ip = (ProtobufCBinaryData){16, copy_of(address->ip, 16)};
	at.port = address->port;
	at.transports = result < 0 ? 0 : (uint32_t)result;
	status.address = copy_of(&at, sizeof(at));
	status.error = copy_of(error, strlen(error) + 1);
	report->listeners =
		ash_xrealloc(report->listeners, (report->n_listeners + 1) * sizeof(void *));
	report->listeners[report->n_listeners++] = copy_of(&status, sizeof(status));
}

static bool same_path(const Pb__PathStatus *a, const Pb__PathStatus *b)
{
	return a->sds == b->sds && a->endpoint->port == b->endpoint->port &&
	       a->endpoint->transport == b->endpoint->transport &&
	       memcmp(a->endpoint->ip.data, b->endpoint->ip.data, 16) == 0;
}

void ash_path_report_combine(Pb__PathReport *report)
{
	for (size_t i = 0; i < report->n_paths; i++)
		for (size_t k = report->n_paths - 1; k > i; k--) {
			Pb__PathStatus *to = report->paths[i];
			Pb__PathStatus *twin = report->paths[k];

			if (!same_path(to, twin))
				continue;
			to->sent_bytes += twin->sent_bytes;
			to->received_bytes += twin->received_bytes;
			if (twin->active)
				to->encrypted = twin->encrypted && (to->encrypted || !to->active);
			to->active |= twin->active;
			if (twin->state > to->state) {
				to->state = twin->state;
				to->fault = twin->fault;
			}
			if (twin->verdict > to->verdict ||
			    (twin->verdict == to->verdict && !to->rtt_us)) {
				to->verdict = twin->verdict;
				to->rtt_us = twin->rtt_us;
				to->loss_permille = twin->loss_permille;
			}
			report->n_paths--;
			memmove(&report->paths[k], &report->paths[k + 1],
				(report->n_paths - k) * sizeof(void *));
			pb__path_status__free_unpacked(twin, NULL);
		}
}

static void ignore_reply(void *arg, int result, const Pb__Reply *reply)
{
}

uint64_t ash_path_report_send(Pb__PathReport *report, struct ash_ctl *ctl)
{
	uint64_t interval_ns;
	Pb__Request request = PB__REQUEST__INIT;

	ash_path_report_combine(report);
	interval_ns = INTERVAL_NS + report->n_paths * INTERVAL_PER_PATH_NS;
	request.r_case = PB__REQUEST__R_PATH_REPORT;
	request.path_report = report;
	ctl->ops->call(ctl, &request, TIMEOUT_MS, ignore_reply, NULL);
	pb__path_report__free_unpacked(report, NULL);
	return interval_ns;
}
