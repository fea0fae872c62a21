// SPDX-License-Identifier: MIT
/* ashlar top */
#include <time.h>

#include "cli/core/cli.h"
#include "common/base/clean.h"
#include "common/map/iostat.h"

#define DEFAULT_ROWS 10

static const struct cli_opt opts[] = {
	{.name = "limit",
	 .type = CLI_NUMBER,
	 .arg = "COUNT",
	 .help = "rows per table (default 10)",
	 .min = 1,
	 .max = 1000000},
	{.name = "once", .type = CLI_FLAG, .help = "print one sample, even on a terminal"},
	{0},
};

static const struct cli_col cols[] = {
	{"NAME", "name", CLI_COL_TEXT},
	{"READ IOPS", "read_iops", CLI_COL_NUMBER},
	{"WRITE IOPS", "write_iops", CLI_COL_NUMBER},
	{"READ/s", "read_bytes_per_s", CLI_COL_SIZE},
	{"WRITE/s", "write_bytes_per_s", CLI_COL_SIZE},
	{"MEAN us", "mean_latency_us", CLI_COL_NUMBER},
	{"P99 us", "p99_latency_us", CLI_COL_NUMBER},
	{"ERRORS/s", "errors_per_s", CLI_COL_NUMBER},
	{0},
};

/* Appends the object's row, unless it is idle. The system (id 0) always has one. */
static void add_row(json_t *rows, const struct ash_iostat *rates, uint64_t id, const char *name,
		    bool device)
{
	const Pb__IoCounter *r =
		ash_iostat_find(rates, id, device ? PB__IO_OP__IO_DEVICE_READ : PB__IO_OP__IO_READ);
	const Pb__IoCounter *w = ash_iostat_find(
		rates, id, device ? PB__IO_OP__IO_DEVICE_WRITE : PB__IO_OP__IO_WRITE);
	uint64_t buckets[ASH_IOSTAT_BUCKETS] = {0};
	Pb__IoCounter both = {.buckets = buckets, .n_buckets = ASH_IOSTAT_BUCKETS};
	json_t *row;

	ash_iostat_add(&both, r, 1000);
	ash_iostat_add(&both, w, 1000);
	if (id && !both.ops && !both.errors)
		return;
	row = json_pack("{s:o}", "name", cli_json_text(name));
	json_object_set_new(row, "iops", cli_json_number(both.ops));
	json_object_set_new(row, "read_iops", cli_json_number(r->ops));
	json_object_set_new(row, "write_iops", cli_json_number(w->ops));
	json_object_set_new(row, "read_bytes_per_s", cli_json_number(r->bytes));
	json_object_set_new(row, "write_bytes_per_s", cli_json_number(w->bytes));
	json_object_set_new(row, "mean_latency_us", cli_json_number(ash_iostat_mean_us(&both)));
	json_object_set_new(row, "p99_latency_us", cli_json_number(ash_iostat_p99_us(&both)));
	json_object_set_new(row, "errors_per_s", cli_json_number(both.errors));
	json_array_append_new(rows, row);
}

static int descending(const void *a, const void *b, void *key)
{
	json_int_t x = json_integer_value(json_object_get(*(json_t *const *)a, key));
	json_int_t y = json_integer_value(json_object_get(*(json_t *const *)b, key));

	return (x < y) - (x > y);
}

/* The @limit rows with the highest @key. Frees @rows. */
static json_t *highest(json_t *rows, const char *key, size_t limit)
{
	size_t count = json_array_size(rows);
	json_t **order = ash_xcalloc(count + 1, sizeof(*order)), *result = json_array();

	for (size_t i = 0; i < count; i++)
		order[i] = json_array_get(rows, i);
	qsort_r(order, count, sizeof(*order), descending, (void *)key);
	for (size_t i = 0; i < count && i < limit; i++)
		json_array_append(result, order[i]);
	free(order);
	json_decref(rows);
	return result;
}

static json_t *to_json(const Pb__Map *map, const Pb__QueryReply *q, size_t limit)
{
	json_t *totals = json_array(), *volumes = json_array(), *sdcs = json_array();
	json_t *devices = json_array();
	struct ash_iostat rates = {0};

	ash_iostat_load(&rates, q->io, q->n_io);
	add_row(totals, &rates, 0, map->system ? map->system->name : "", false);
	for (size_t i = 0; i < map->n_volumes; i++)
		add_row(volumes, &rates, map->volumes[i]->id, map->volumes[i]->name, false);
	for (size_t i = 0; i < map->n_sdcs; i++)
		add_row(sdcs, &rates, map->sdcs[i]->id, map->sdcs[i]->name, false);
	for (size_t i = 0; i < map->n_devices; i++)
		add_row(devices, &rates, map->devices[i]->id, map->devices[i]->name, true);
	ash_iostat_done(&rates);
	return json_pack("{s:o, s:o, s:o, s:o}", "system", totals, "volumes",
			 highest(volumes, "iops", limit), "sdcs", highest(sdcs, "iops", limit),
			 "devices", highest(devices, "mean_latency_us", limit));
}

static void print_section(FILE *out, const char *title, const json_t *rows)
{
	if (!json_array_size(rows))
		return;
	fprintf(out, "\n%s\n", title);
	cli_table(out, rows, cols);
}

static int show_sample(const struct cli_args *a, const Pb__Map *map, bool live)
{
	struct ash_error err;
	Pb__Reply *reply = cli_query(a, "io-rates", &err);
	json_t *value;

	if (!reply)
		return cli_fail(a, &err);
	value = to_json(map, reply->query,
			cli_given(a, "limit") ? cli_number(a, "limit") : DEFAULT_ROWS);
	pb__reply__free_unpacked(reply, NULL);
	if (a->json)
		return cli_show_json(a, value);
	if (live)
		fputs("\033[H\033[J", a->out);
	cli_table(a->out, json_object_get(value, "system"), cols);
	print_section(a->out, "Busiest volumes", json_object_get(value, "volumes"));
	print_section(a->out, "Busiest SDCs", json_object_get(value, "sdcs"));
	print_section(a->out, "Slowest devices", json_object_get(value, "devices"));
	json_decref(value);
	return cli_written(a);
}

/* The whole map is costly for the MDM, so a live view reloads the names only now and then. */
#define SAMPLES_PER_MAP 10

static int top(const struct cli_args *a)
{
	bool live = !a->json && !cli_given(a, "once") && isatty(fileno(a->out));
	struct cli_args step = *a;
	struct ash_error err;
	int code;

	do {
		Pb__Reply *names = cli_query(&step, "map", &err);

		if (!names)
			return cli_fail(a, &err);
		code = show_sample(&step, names->query->map, live);
		for (unsigned i = 0; live && !code && i < SAMPLES_PER_MAP; i++) {
			nanosleep(&(struct timespec){.tv_sec = 1}, NULL);
			step.deadline_ms = cli_now_ms() + a->timeout_ms;
			code = show_sample(&step, names->query->map, live);
		}
		pb__reply__free_unpacked(names, NULL);
	} while (live && !code);
	return code;
}

const struct cli_verb cli_top_verbs[] = {
	{"top", "", "Show the busiest volumes and the slowest devices",
	 "On a terminal the view refreshes every second until Ctrl-C. Latency is measured on the SDSs.",
	 "ashlar top --limit 5 --once", opts, top, NULL},
	{0},
};
