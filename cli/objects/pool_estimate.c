// SPDX-License-Identifier: MIT
/* ashlar pool estimate */
#include "cli/objects/pool_estimate.h"

#include <inttypes.h>

#include "cli/core/progress.h"
#include "common/attr/json.h"
#include "common/attr/tables/estimate.h"
#include "common/base/gate.h"
#include "common/base/pb.h"
#include "common/base/size.h"
#include "common/map/sealing/sealing.h"

const struct cli_opt cli_pool_estimate_opts[] = {
	{CLI_SUBJECT("pool", "pool to sample")},
	{CLI_DOMAIN_IF_SEVERAL},
	{.name = "erasure-code",
	 .type = CLI_TEXT,
	 .arg = "K+M|off",
	 .help = "assume this erasure code (default: the pool's)"},
	{.name = "compression",
	 .type = CLI_CHOICE,
	 .choices = "off|zstd",
	 .help = "assume this compression (default: the pool's)"},
	{.name = "compression-level",
	 .type = CLI_NUMBER,
	 .arg = "N",
	 .min = 1,
	 .max = ASH_COMPRESSION_LEVEL_MAX,
	 .help = "assume this compression level (default: the pool's)"},
	{0},
};

static const struct cli_col cols[] = {
	{"Erasure code", "code", CLI_COL_TEXT},
	{"Compression", "method", CLI_COL_TEXT},
	{"Written data", "written_bytes", CLI_COL_SIZE},
	{"Raw space now", "now", CLI_COL_TEXT},
	{"Raw space once cold", "then", CLI_COL_TEXT},
	{"  sampling error", "margin_bytes", CLI_COL_SIZE},
	{"  in shards", "shard_bytes", CLI_COL_SIZE},
	{"  mirrored", "mirrored_bytes", CLI_COL_SIZE},
	{"    thick or sealing off", "exempt_bytes", CLI_COL_SIZE},
	{"Data that fits now", "current_fits_bytes", CLI_COL_SIZE},
	{"  with these settings", "predicted_fits_bytes", CLI_COL_SIZE},
	{"  and this spare (%)", "predicted_spare_percent", CLI_COL_NUMBER},
	{"Chunks to seal", "chunks", CLI_COL_NUMBER},
	{"  sampled", "sampled_chunks", CLI_COL_NUMBER},
	{0},
};

static json_t *raw_text(uint64_t bytes, const Pb__Estimate *e)
{
	char size[24];

	ash_size_format(bytes, size, sizeof(size));
	if (!e->data_bytes)
		return json_string(size);
	return json_sprintf("%s, %.2f times the data", size, (double)bytes / (double)e->data_bytes);
}

static int show(const struct cli_args *a, const Pb__Estimate *e)
{
	json_t *json = ash_attrs_read(ash_estimate_attrs, e, NULL);

	json_object_del(json, "estimate");
	json_object_del(json, "done");
	json_object_del(json, "waiting");
	if (a->json)
		return cli_show_json(a, json);
	json_object_set_new(json, "code",
			    cli_json_text(*e->erasure_code ? e->erasure_code : "off"));
	json_object_set_new(json, "method",
			    e->compression ? json_sprintf("zstd, level %u", e->compression_level)
					   : json_string("off"));
	json_object_set_new(json, "now", raw_text(e->current_bytes, e));
	json_object_set_new(json, "then", raw_text(e->predicted_bytes, e));
	cli_fields(a->out, json, cols);
	json_decref(json);
	for (size_t i = 0; i < e->n_notes; i++)
		cli_line(a->out, "note: ", e->notes[i]);
	return cli_written(a);
}

static void show_progress(const Pb__Estimate *e, uint64_t *next_line_ms)
{
	struct cli_progress p = {0};

	if (*e->waiting)
		snprintf(p.pending, sizeof(p.pending), "%s", e->waiting);
	else
		snprintf(p.pending, sizeof(p.pending), "sampling, %" PRIu64 " chunks read",
			 e->sampled_chunks);
	cli_progress_show(&p, next_line_ms);
}

/* The MDM answers within a second. The default timeout applies to each request. */
static Pb__Reply *ask_until_done(const struct cli_args *a, Pb__Request *request,
				 struct ash_error *ret_err)
{
	uint64_t next_line_ms = cli_now_ms() + CLI_PROGRESS_LINE_MS;
	struct cli_args step = *a;

	for (;;) {
		Pb__Reply *reply;

		if (!a->timeout_given)
			step.deadline_ms = cli_now_ms() + a->timeout_ms;
		reply = cli_ask(&step, NULL, request, false, ret_err);
		if (!reply && a->timeout_given && request->estimate->id &&
		    ret_err->code == ASH_E_UNREACHABLE)
			*ret_err =
				ash_error_make(ASH_E_UNREACHABLE,
					       "the estimate was not done within the --timeout of "
					       "%u s; it follows the pool's rebalance policy",
					       a->timeout_ms / 1000);
		if (!reply || (reply->r_case == PB__REPLY__R_ESTIMATE && reply->estimate->done))
			return reply;
		if (reply->r_case != PB__REPLY__R_ESTIMATE) {
			*ret_err =
				ash_error_make(ASH_E_INTERNAL, "the MDM's reply has no estimate");
			ash_pb_free(reply);
			return NULL;
		}
		request->estimate->id = reply->estimate->id;
		if (!a->json)
			show_progress(reply->estimate, &next_line_ms);
		ash_pb_free(reply);
	}
}

/* An MDM of an earlier release would refuse the request as unknown, or as forbidden. */
static struct ash_error require_feature(const struct cli_args *a)
{
	struct ash_error err;
	Pb__Reply *reply = cli_query_layout(a, "map", &err);
	const Pb__System *system = reply ? reply->query->map->system : NULL;

	if (system && !(system->features & ASH_GATE_COMPRESSION_LEVELS))
		err = ash_error_make(
			ASH_E_UNSUPPORTED,
			"an estimate requires the feature \"compression-levels\"; update "
			"every MDM and SDS, then run `ashlar system upgrade`");
	ash_pb_free(reply);
	return err;
}

int cli_pool_estimate(const struct cli_args *a)
{
	Pb__EstimateRequest estimate = PB__ESTIMATE_REQUEST__INIT;
	Pb__PoolSealing sealing = PB__POOL_SEALING__INIT;
	Pb__Request request = PB__REQUEST__INIT;
	struct ash_error err = require_feature(a);
	Pb__Reply *reply;
	int code;

	if (ash_failed(&err))
		return cli_fail(a, &err);
	sealing.has_erasure_code = cli_given(a, "erasure-code");
	sealing.erasure_code = cli_text(a, "erasure-code");
	sealing.has_compression = cli_given(a, "compression");
	sealing.compression = (Pb__Compression)cli_number(a, "compression");
	sealing.compression_level = (uint32_t)cli_number(a, "compression-level");
	estimate.domain = cli_text(a, "protection-domain");
	estimate.pool = cli_text(a, "pool");
	estimate.sealing = &sealing;
	request.r_case = PB__REQUEST__R_ESTIMATE;
	request.estimate = &estimate;
	reply = ask_until_done(a, &request, &err);
	cli_progress_clear();
	code = reply ? show(a, reply->estimate) : cli_fail(a, &err);
	ash_pb_free(reply);
	return code;
}
