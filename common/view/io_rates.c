// SPDX-License-Identifier: MIT
#include "common/view/io_rates.h"

#include <stdlib.h>

#include "common/base/clean.h"

static void set_number(json_t *row, const char *key, uint64_t value)
{
	json_object_set_new(row, key,
			    json_integer(value > INT64_MAX ? INT64_MAX : (json_int_t)value));
}

static void set_percent(json_t *row, const char *key, bool known, unsigned permille)
{
	json_object_set_new(row, key, known ? json_real(permille / 10.0) : json_null());
}

json_t *ash_io_rates_describe(json_t *row, const struct ash_io_summary *io)
{
	set_number(row, "iops", io->iops);
	set_number(row, "read_iops", io->read_iops);
	set_number(row, "write_iops", io->write_iops);
	set_number(row, "read_bytes_per_s", io->read_bytes_per_s);
	set_number(row, "write_bytes_per_s", io->write_bytes_per_s);
	set_number(row, "mean_latency_us", io->mean_latency_us);
	set_number(row, "p99_latency_us", io->p99_latency_us);
	set_number(row, "errors_per_s", io->errors_per_s);
	set_number(row, "host_read_iops", io->host_read_iops);
	set_number(row, "site_read_iops", io->site_read_iops);
	set_number(row, "secondary_read_iops", io->secondary_read_iops);
	set_number(row, "throttled_percent", io->throttled_percent);
	set_number(row, "guaranteed_iops", io->guaranteed_iops);
	set_number(row, "trim_iops", io->trim_iops);
	set_number(row, "trim_bytes_per_s", io->trim_bytes_per_s);
	set_percent(row, "disk_time_percent", io->disk.known, io->disk.busy);
	set_percent(row, "rebuild_time_percent", io->disk.known, io->disk.rebuild);
	set_percent(row, "background_time_percent", io->disk.known, io->disk.background);
	return row;
}

static int compare(const void *a, const void *b, const char *key)
{
	double x = json_number_value(json_object_get(*(json_t *const *)a, key));
	double y = json_number_value(json_object_get(*(json_t *const *)b, key));

	return (x < y) - (x > y);
}

static int descending(const void *a, const void *b, void *key)
{
	return compare(a, b, key) ?: compare(a, b, "iops");
}

json_t *ash_io_rates_highest(json_t *rows, const char *key, size_t limit)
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
