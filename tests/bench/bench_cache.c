// SPDX-License-Identifier: MIT
/* The store on the hard-disk model, with and without a write-back cache; all in virtual time. */
#include <stdio.h>

#include "common/base/size.h"
#include "tests/unit/sds/cache_loads.h"

#define HOUR_S 3600U
#define WINDOW_S 300U

static const char usage[] =
	"usage: ashlar-bench-cache [--gib N] [--depth N] [--hours N] [--only LOAD]\n"
	"Defaults: a full hard disk of 1676 GiB (1.8 TB), an SSD share of 2.67% of that (400 GB for\n"
	"15 TB), queue depth 32, and one virtual hour of each load before it is measured again.\n";

static const struct named_load {
	const char *name;
	struct diskmodel_load load;
} loads[] = {
	{"hot-mix", {.read_percent = 45, .read_blocks = 16, .write_blocks = 8, .hot_percent = 90}},
	{"hot-4k", {.read_percent = 70, .read_blocks = 1, .write_blocks = 1, .hot_percent = 90}},
	{"uniform-mix", {.read_percent = 45, .read_blocks = 16, .write_blocks = 8}},
	{"uniform-4k-read", {.read_percent = 100, .read_blocks = 1, .write_blocks = 1}},
	{"uniform-4k-write", {.read_blocks = 1, .write_blocks = 1}},
	{"seq-64k-read", {.read_percent = 100, .read_blocks = 16, .sequential = true}},
	{"seq-64k-write", {.write_blocks = 16, .sequential = true}},
	{"seq-1m-read", {.read_percent = 100, .read_blocks = 256, .sequential = true}},
	{"seq-1m-write", {.write_blocks = 256, .sequential = true}},
};

struct options {
	uint64_t gib, depth, hours;
	const char *only;
};

static void print(const char *name, const char *when, struct cache_result r,
		  struct cache_result plain)
{
	printf("%-16s %-12s %6.0f IOPS %6.2fx  p99 %6.1f ms %5.2fx  read hits %3.0f%%  used %3.0f%%  dirty %3.0f%%\n",
	       name, when, r.iops, r.iops / plain.iops, r.p99_ms, r.p99_ms / plain.p99_ms,
	       100 * r.read_hit_rate, 100 * r.used_share, 100 * r.dirty_share);
	fflush(stdout);
}

/* Both sides run the same schedule, because the store's own caches warm up too. */
static void measure(const struct options *o, const struct named_load *named)
{
	struct cache_setup setup = {.disk_bytes = o->gib << 30,
				    .ssd_bytes = (o->gib << 30) / 75 * 2};
	struct diskmodel_load load = named->load;
	unsigned warm_s = (unsigned)o->hours * HOUR_S;
	struct cache_result first, later;
	struct diskmodel m;

	load.depth = (unsigned)o->depth;
	load.hot_stride = CACHE_LOADS_HOT_STRIDE;
	cache_loads_open(&m, &setup);
	first = cache_loads_run(&m, load, WINDOW_S);
	cache_loads_run(&m, load, warm_s);
	later = cache_loads_run(&m, load, WINDOW_S);
	diskmodel_done(&m);
	print(named->name, "uncached", later, later);

	setup.mode = SDS_DCACHE_WRITE_BACK;
	cache_loads_open(&m, &setup);
	print(named->name, "empty cache", cache_loads_run(&m, load, WINDOW_S), first);
	if (!load.hot_percent)
		cache_loads_fill(&m);
	cache_loads_run(&m, load, warm_s);
	print(named->name, load.hot_percent ? "warm cache" : "full cache",
	      cache_loads_run(&m, load, WINDOW_S), later);
	diskmodel_done(&m);
}

static int parse_value(struct options *o, const char *flag, const char *value)
{
	if (!strcmp(flag, "--gib"))
		return ash_u64_parse(value, 8, 1 << 15, &o->gib);
	if (!strcmp(flag, "--depth"))
		return ash_u64_parse(value, 1, DISKMODEL_DEPTH_MAX, &o->depth);
	if (!strcmp(flag, "--hours"))
		return ash_u64_parse(value, 1, 1000, &o->hours);
	o->only = value;
	return strcmp(flag, "--only") ? -EINVAL : 0;
}

int main(int argc, char **argv)
{
	struct options o = {.gib = 1676, .depth = 32, .hours = 1, .only = ""};
	unsigned measured = 0;

	for (int i = 1; i < argc; i += 2)
		if (i + 1 == argc || parse_value(&o, argv[i], argv[i + 1])) {
			fputs(usage, stderr);
			return 2;
		}
	for (size_t i = 0; i < sizeof(loads) / sizeof(loads[0]); i++)
		if (strstr(loads[i].name, o.only)) {
			measure(&o, &loads[i]);
			measured++;
		}
	if (!measured)
		fprintf(stderr, "ashlar-bench-cache: no load's name contains \"%s\"\n", o.only);
	return measured ? 0 : 2;
}
