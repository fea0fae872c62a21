// SPDX-License-Identifier: MIT
/* The store on the hard-disk model, with and without a write-back cache; all in virtual time. */
#include <stdio.h>

#include "common/base/size.h"
#include "tests/unit/sds/cache_loads.h"

#define WINDOW_S 300U
#define LOADED_HIT_RATE 0.85 /* at most 90% of the reads are in the hot set */
#define LIMIT_S (100 * 3600U)

static const char usage[] =
	"usage: ashlar-bench-cache [--gib N] [--depth N] [--minutes N] [--only LOAD]\n"
	"Defaults: a full hard disk of 1676 GiB (1.8 TB), an SSD share of 2.67% of that (400 GB for\n"
	"15 TB), queue depth 32, and 60 virtual minutes of each load on the full cache before it is\n"
	"measured again. Then the cache is removed under the load.\n";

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
	uint64_t gib, depth, minutes;
	const char *only;
};

static void print(const char *name, const char *when, struct cache_result r,
		  struct cache_result plain)
{
	printf("%-16s %-9s %6.0f IOPS %5.2fx  p99 %5.0f ms %4.2fx  hits %3.0f%%  used %3.0f%%  dirty %3.0f%%  drain %6.2f MB/s\n",
	       name, when, r.iops, r.iops / plain.iops, r.p99_ms, r.p99_ms / plain.p99_ms,
	       100 * r.read_hit_rate, 100 * r.used_share, 100 * r.dirty_share,
	       r.drained_bytes_per_s / 1e6);
}

/* Return: the virtual seconds that it took. */
static unsigned load_hot_set(struct diskmodel *m, struct diskmodel_load load)
{
	unsigned seconds = 0;

	do
		seconds += WINDOW_S;
	while (cache_loads_run(m, load, WINDOW_S).read_hit_rate < LOADED_HIT_RATE &&
	       seconds < LIMIT_S);
	return seconds;
}

/* Both sides run the load equally long, because the store's own caches warm up too. */
static void measure(const struct options *o, const struct named_load *named)
{
	struct cache_setup setup = {.disk_bytes = o->gib << 30,
				    .ssd_bytes = (o->gib << 30) / 75 * 2,
				    .mode = SDS_DCACHE_WRITE_BACK};
	unsigned hold_s = (unsigned)o->minutes * 60, loading_s = 0, removal_s;
	struct cache_result empty, full, removing, plain_first, plain_later;
	struct diskmodel_load load = named->load;
	struct diskmodel m;

	load.depth = (unsigned)o->depth;
	load.hot_stride = CACHE_LOADS_HOT_STRIDE;
	cache_loads_open(&m, &setup);
	empty = cache_loads_run(&m, load, WINDOW_S);
	if (load.hot_percent)
		loading_s = load_hot_set(&m, load);
	else
		cache_loads_fill(&m);
	cache_loads_run(&m, load, hold_s);
	full = cache_loads_run(&m, load, WINDOW_S);
	removing = cache_loads_drain(&m, load, LIMIT_S, &removal_s);
	diskmodel_done(&m);

	setup.mode = SDS_DCACHE_OFF;
	cache_loads_open(&m, &setup);
	plain_first = cache_loads_run(&m, load, WINDOW_S);
	cache_loads_run(&m, load, loading_s + hold_s);
	plain_later = cache_loads_run(&m, load, WINDOW_S);
	diskmodel_done(&m);

	print(named->name, "uncached", plain_later, plain_later);
	print(named->name, "empty", empty, plain_first);
	print(named->name, "full", full, plain_later);
	print(named->name, "removing", removing, plain_later);
	if (loading_s)
		printf("%-16s the hot set loads in %u min\n", named->name,
		       (WINDOW_S + loading_s) / 60);
	printf("%-16s the removal takes %.1f min\n", named->name, removal_s / 60.0);
	fflush(stdout);
}

static int parse_value(struct options *o, const char *flag, const char *value)
{
	if (!strcmp(flag, "--gib"))
		return ash_u64_parse(value, 8, 1 << 15, &o->gib);
	if (!strcmp(flag, "--depth"))
		return ash_u64_parse(value, 1, DISKMODEL_DEPTH_MAX, &o->depth);
	if (!strcmp(flag, "--minutes"))
		return ash_u64_parse(value, 1, 60000, &o->minutes);
	o->only = value;
	return strcmp(flag, "--only") ? -EINVAL : 0;
}

int main(int argc, char **argv)
{
	struct options o = {.gib = 1676, .depth = 32, .minutes = 60, .only = ""};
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
