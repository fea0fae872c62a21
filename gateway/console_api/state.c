// SPDX-License-Identifier: MIT
/* Everything that the console shows, in one response, and the history for its charts. */
#include <inttypes.h>

#include "gateway/console_api/pb_json.h"
#include "gateway/console_api/routes.h"
#include "gateway/shared/health.h"
#include "gateway/shared/watch.h"

#define SPAN_MAX_S (31 * 86400ll)

/* Idle objects are left out, as are the histograms. */
static void write_rates(FILE *out, const struct ash_iostat *rates)
{
	size_t count, sent = 0;
	Pb__IoCounter **list = ash_iostat_list(rates, &count);

	fputc('[', out);
	for (size_t i = 0; i < count; i++) {
		const Pb__IoCounter *c = list[i];
		bool device = c->kind == PB__KIND__KIND_DEVICE;
		bool write = c->op == (device ? PB__IO_OP__IO_DEVICE_WRITE : PB__IO_OP__IO_WRITE);
		bool read = c->op == (device ? PB__IO_OP__IO_DEVICE_READ : PB__IO_OP__IO_READ);

		if (c->ops && (read || write))
			fprintf(out,
				"%s{\"id\":%" PRIu64 ",\"iops\":%" PRIu64 ",\"bytes\":%" PRIu64
				",\"latencyUs\":%" PRIu64 ",\"p99Us\":%" PRIu64
				",\"reads\":%" PRIu64 ",\"hostReads\":%" PRIu64
				",\"siteReads\":%" PRIu64 "}",
				sent++ ? "," : "", c->id, c->ops, c->bytes, c->latency_us,
				ash_iostat_p99_us(c), read ? c->ops : 0, c->host_ops, c->site_ops);
	}
	fputc(']', out);
	free(list);
}

/* Takes over @outage. */
static void write_state(struct gw_request *r, struct gw_map_text *map, const Pb__QueryReply *status,
			const struct ash_states *states, json_t *outage)
{
	static const struct ash_iostat unknown;
	Pb__QueryReply shown = *status;

	shown.n_resync = 0;
	fputs("{\"user\":", r->out);
	gw_send(r, json_pack("{s:o, s:s, s:b}", "name", gw_json_text(r->user.name), "role",
			     ash_role_name(r->user.role), "clusterUser", r->user.has_ticket));
	fputs(",\"outage\":", r->out);
	gw_send(r, outage);
	fputs(",\"forecasts\":", r->out);
	gw_send(r, gw_recorder_forecasts(gw_watch_recorder(r->gw->watch), status));
	fputs(",\"rates\":", r->out);
	write_rates(r->out, r->sample ? &r->sample->rates : &unknown);
	fputs(",\"status\":", r->out);
	gw_pb_write(r->out, &shown);
	fputc(',', r->out);
	gw_health_write(r->out, status, gw_map_text_map(map), r->sample ? r->sample->targets : NULL,
			states, r->sample);
	fputc(',', r->out);
	gw_map_text_write(map, json_object_get(r->body, "have"), r->out);
	fputc('}', r->out);
}

bool gw_serve_state(struct gw_request *r)
{
	struct gw_last_state last;
	struct gw_map_text *map;
	struct ash_error err;

	if (r->leaderless && gw_watch_last_state(r->gw->watch, &last)) {
		struct ash_states *states =
			ash_states_new(last.status->query, gw_map_text_map(last.map), NULL);

		write_state(r, last.map, last.status->query, states, last.outage);
		ash_states_free(states);
		gw_map_text_unref(last.map);
		ash_pb_free(last.status);
		return true;
	}
	if (!gw_load_cluster(r))
		return false;
	map = gw_watch_map(r->gw->watch, r->view, &err);
	if (!map)
		return gw_fail_mdm(r, &err);
	write_state(r, map, r->sample->status, r->sample->states, json_null());
	gw_map_text_unref(map);
	return true;
}

bool gw_serve_history(struct gw_request *r)
{
	json_int_t pool = 0, seconds = 0;

	if (json_unpack(r->body, "{s?I, s:I !}", "pool", &pool, "seconds", &seconds) || pool < 0 ||
	    seconds <= 0 || seconds > SPAN_MAX_S)
		return gw_fail(r, 400, GW_E_SYNTAX,
			       "Expected seconds, from 1 to %lld, and optionally a pool's id",
			       SPAN_MAX_S);
	return gw_send(r, gw_recorder_series(gw_watch_recorder(r->gw->watch), pool, seconds));
}
