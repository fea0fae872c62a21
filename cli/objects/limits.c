// SPDX-License-Identifier: MIT
/* Limits of a mapping: how many I/Os and bytes a second its client may ask for. */
#include <string.h>

#include "cli/core/cli.h"
#include "cli/objects/limits.h"
#include "common/base/size.h"
#include "common/shared/limiter.h"

/* Those that count now, for the volume's present size. */
static void in_force(const Pb__Map *map, const Pb__Mapping *m, uint64_t *ret_iops,
		     uint64_t *ret_bytes_per_s)
{
	const Pb__Volume *vol = cli_find(map->volumes, map->n_volumes, m->volume);
	struct ash_limits l = {0};

	if (m->limits)
		l = (struct ash_limits){m->limits->iops, m->limits->bytes_per_s,
					m->limits->iops_per_gib, m->limits->bytes_per_s_per_gib};
	ash_limits_for(&l, vol ? vol->size : 0, ret_iops, ret_bytes_per_s);
}

static json_t *limit(uint64_t value)
{
	return value ? cli_json_number(value) : json_null();
}

void cli_limits_add(json_t *row, const Pb__Map *map, const Pb__Mapping *m)
{
	static const Pb__Limits none = PB__LIMITS__INIT;
	const Pb__Limits *l = m->limits ? m->limits : &none;
	uint64_t iops, bytes_per_s;

	in_force(map, m, &iops, &bytes_per_s);
	json_object_set_new(row, "iops_limit", limit(iops));
	json_object_set_new(row, "bandwidth_limit_bytes", limit(bytes_per_s));
	json_object_set_new(row, "limits_given",
			    json_pack("{s:o, s:o, s:o, s:o}", "iops", limit(l->iops),
				      "bandwidth_bytes", limit(l->bytes_per_s), "iops_per_gib",
				      limit(l->iops_per_gib), "bandwidth_bytes_per_gib",
				      limit(l->bytes_per_s_per_gib)));
}

json_t *cli_limits_of(const struct cli_facts *f, uint64_t id)
{
	json_t *list = json_array();
	uint64_t iops, bytes_per_s;
	size_t count;
	Pb__Mapping *const *mappings = cli_mappings_of(&f->mappings, id, &count);

	for (size_t i = 0; i < count; i++) {
		const Pb__Mapping *m = mappings[i];
		char text[160], size[24];
		int at;

		in_force(f->map, m, &iops, &bytes_per_s);
		if (!iops && !bytes_per_s)
			continue;
		at = snprintf(text, sizeof(text), "%.63s:",
			      f->mappings.of_sdc ? cli_volume_name(f->map, m->volume)
						 : cli_sdc_name(f->map, m->sdc));
		if (iops)
			at += snprintf(text + at, sizeof(text) - (size_t)at, " %llu IOPS",
				       (unsigned long long)iops);
		if (bytes_per_s)
			snprintf(text + at, sizeof(text) - (size_t)at, " %s/s",
				 ash_size_format(bytes_per_s, size, sizeof(size)));
		json_array_append_new(list, cli_json_text(text));
	}
	return list;
}
