// SPDX-License-Identifier: MIT
/* ashlar top */
#include <string.h>
#include <unistd.h>

#include "cli/core/cli.h"
#include "cli/core/terminal.h"
#include "common/map/wait.h"
#include "common/view/io_rates.h"

#define DEFAULT_ROWS 10
#define SAMPLE_MS 1000

static const struct cli_opt opts[] = {
	{.name = "limit",
	 .type = CLI_NUMBER,
	 .arg = "COUNT",
	 .help = "rows per table (default 10)",
	 .min = 1,
	 .max = 1000000},
	{.name = "sort",
	 .type = CLI_CHOICE,
	 .choices = "iops|disk-time",
	 .help = "order of the volumes (default disk-time, with --json iops)"},
	{.name = "once", .type = CLI_FLAG, .help = "print one sample, even on a terminal"},
	{0},
};

/* clang-format off */
#define RATE_COLS \
	{"NAME", "name", CLI_COL_TEXT}, \
	{"READ IOPS", "read_iops", CLI_COL_NUMBER}, \
	{"WRITE IOPS", "write_iops", CLI_COL_NUMBER}, \
	{"READ/s", "read_bytes_per_s", CLI_COL_SIZE}, \
	{"WRITE/s", "write_bytes_per_s", CLI_COL_SIZE}, \
	{"MEAN us", "mean_latency_us", CLI_COL_NUMBER}, \
	{"P99 us", "p99_latency_us", CLI_COL_NUMBER}, \
	{"ERRORS/s", "errors_per_s", CLI_COL_NUMBER}
#define TRIM_COL {"TRIM/s", "trim_bytes_per_s", CLI_COL_SIZE}
#define TIME_COL(title) {title, "disk_time_percent", CLI_COL_DECIMAL}
/* clang-format on */

static const struct cli_col client_cols[] = {RATE_COLS, TRIM_COL, {0}};
static const struct cli_col volume_cols[] = {
	RATE_COLS,
	TRIM_COL,
	TIME_COL("DISK %"),
	{"THROTTLED %", "throttled_percent", CLI_COL_NUMBER},
	{"GUARANTEED", "guaranteed_iops", CLI_COL_NUMBER},
	{0},
};
static const struct cli_col device_cols[] = {RATE_COLS, TIME_COL("BUSY %"), {0}};
static const struct cli_col pool_cols[] = {
	{"NAME", "name", CLI_COL_TEXT},
	TIME_COL("BUSY %"),
	{"REBUILD %", "rebuild_time_percent", CLI_COL_DECIMAL},
	{"BACKGROUND %", "background_time_percent", CLI_COL_DECIMAL},
	{0},
};

/* Appends the object's row, unless it is idle. The system (id 0) always has one. */
static void add_row(json_t *rows, const struct ash_iostat *rates, uint64_t id, const char *name,
		    bool device)
{
	struct ash_io_summary io = ash_io_summary(rates, id, device);

	if (!id || !ash_io_is_idle(&io))
		json_array_append_new(
			rows, ash_io_rates_describe(json_pack("{s:o}", "name", cli_json_text(name)),
						    &io));
}

/* Scripts rely on the order of the JSON. */
static const char *volume_order(const struct cli_args *a)
{
	bool disk_time = cli_given(a, "sort") ? cli_number(a, "sort") != 0 : !a->json;

	return disk_time ? "disk_time_percent" : "iops";
}

static json_t *to_json(const Pb__Map *map, const Pb__QueryReply *q, const char *order, size_t limit)
{
	json_t *totals = json_array(), *volumes = json_array(), *sdcs = json_array();
	json_t *devices = json_array(), *pools = json_array();
	struct ash_iostat rates = {0};

	ash_iostat_load(&rates, q->io, q->n_io);
	add_row(totals, &rates, 0, map->system ? map->system->name : "", false);
	for (size_t i = 0; i < map->n_volumes; i++)
		add_row(volumes, &rates, map->volumes[i]->id, map->volumes[i]->name, false);
	for (size_t i = 0; i < map->n_sdcs; i++)
		add_row(sdcs, &rates, map->sdcs[i]->id, map->sdcs[i]->name, false);
	for (size_t i = 0; i < map->n_devices; i++)
		add_row(devices, &rates, map->devices[i]->id, map->devices[i]->name, true);
	for (size_t i = 0; i < map->n_pools; i++)
		add_row(pools, &rates, map->pools[i]->id, map->pools[i]->name, false);
	ash_iostat_done(&rates);
	return json_pack("{s:o, s:o, s:o, s:o, s:o}", "system", totals, "volumes",
			 ash_io_rates_highest(volumes, order, limit), "sdcs",
			 ash_io_rates_highest(sdcs, "iops", limit), "devices",
			 ash_io_rates_highest(devices, "mean_latency_us", limit), "pools",
			 ash_io_rates_highest(pools, "disk_time_percent", limit));
}

static void print_section(FILE *out, const char *title, const json_t *rows,
			  const struct cli_col *cols)
{
	if (!json_array_size(rows))
		return;
	fprintf(out, "\n%s\n", title);
	cli_table(out, rows, cols);
}

static json_t *health_json(const Pb__QueryReply *status)
{
	return json_pack("{s:s, s:o, s:o, s:o, s:o}", "health", cli_health_name(status->health),
			 "degraded_pgs", cli_json_number(status->degraded_pgs), "maintenance_pgs",
			 cli_json_number(ash_pgs_lacking_replica(status) - status->degraded_pgs),
			 "failed_pgs", cli_json_number(status->failed_pgs), "work",
			 cli_view_rows(&ash_work_view, status));
}

static void print_health(FILE *out, const Pb__QueryReply *status, const json_t *work)
{
	fprintf(out, "Health %s; PGs: %u degraded, %u in maintenance, %u unavailable\n",
		cli_health_name(status->health), status->degraded_pgs,
		ash_pgs_lacking_replica(status) - status->degraded_pgs, status->failed_pgs);
	for (size_t i = 0; i < status->n_reasons && i < status->n_reason_details; i++)
		if (!strcmp(status->reason_details[i]->code, "GUARANTEE_MISSED"))
			cli_line(out, "", status->reasons[i]);
	if (json_array_size(work))
		cli_table(out, work, cli_work_cols);
	fputc('\n', out);
}

/* The map and the status are costly for the MDM, so a live view reloads them only now and then. */
#define SAMPLES_PER_MAP 10
#define SAMPLES_PER_STATUS 2

struct view {
	Pb__Reply *map, *status;
	unsigned samples;
	bool live;
};

static bool reload(const struct cli_args *a, const char *what, Pb__Reply **reply,
		   struct ash_error *ret_err)
{
	if (*reply)
		pb__reply__free_unpacked(*reply, NULL);
	*reply = cli_query(a, what, ret_err);
	return *reply;
}

static int show_sample(const struct cli_args *a, struct view *view)
{
	Pb__Reply *rates = NULL;
	struct ash_error err;
	json_t *value;

	if ((view->samples % SAMPLES_PER_MAP == 0 && !reload(a, "map", &view->map, &err)) ||
	    (view->samples % SAMPLES_PER_STATUS == 0 &&
	     !reload(a, "status", &view->status, &err)) ||
	    !reload(a, "io-rates", &rates, &err))
		return cli_fail(a, &err);
	view->samples++;
	value = to_json(view->map->query->map, rates->query, volume_order(a),
			cli_given(a, "limit") ? cli_number(a, "limit") : DEFAULT_ROWS);
	pb__reply__free_unpacked(rates, NULL);
	json_object_update_new(value, health_json(view->status->query));
	if (a->json)
		return cli_show_json(a, value);
	if (view->live)
		fputs("\033[H\033[J", a->out);
	print_health(a->out, view->status->query, json_object_get(value, "work"));
	cli_table(a->out, json_object_get(value, "system"), client_cols);
	print_section(a->out, "Busiest pools", json_object_get(value, "pools"), pool_cols);
	print_section(a->out, "Busiest volumes", json_object_get(value, "volumes"), volume_cols);
	print_section(a->out, "Busiest SDCs", json_object_get(value, "sdcs"), client_cols);
	print_section(a->out, "Slowest devices", json_object_get(value, "devices"), device_cols);
	json_decref(value);
	return cli_written(a);
}

static int top(const struct cli_args *a)
{
	struct view view = {.live = !a->json && !cli_given(a, "once") && isatty(fileno(a->out))};
	struct cli_args step = *a;
	int code;

	if (view.live)
		cli_keys_begin();
	while (!(code = show_sample(&step, &view)) && view.live && !cli_keys_wait('q', SAMPLE_MS))
		step.deadline_ms = cli_now_ms() + a->timeout_ms;
	cli_keys_end();
	if (view.map)
		pb__reply__free_unpacked(view.map, NULL);
	if (view.status)
		pb__reply__free_unpacked(view.status, NULL);
	return code;
}

const struct cli_verb cli_top_verbs[] = {
	{"top", "", "Show health, the busiest volumes and the slowest devices",
	 "On a terminal the view refreshes every second until you press q. Latency is measured on the SDSs.\n"
	 "DISK % is a volume's share of the time of its pool's devices. TRIM/s counts discards and zeroing.\n"
	 "THROTTLED % of its requests waited for a limit, and GUARANTEED counts the IOPS with priority.",
	 "ashlar top --limit 5 --once", opts, top, NULL},
	{0},
};
