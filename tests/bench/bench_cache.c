// SPDX-License-Identifier: MIT
/* The store on the hard-disk model, with and without a write-back cache; all in virtual time. */
#include <stdio.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/size.h"
#include "tests/unit/sds/cache_loads.h"

#define WINDOW_S 300U
#define LOADED_HIT_RATE 0.85 /* at most 90% of the reads are in the hot set */
#define LIMIT_S (100 * 3600U)

static const char usage[] =
	"usage: ashlar-bench-cache [--gib N] [--depth N] [--minutes N] [--only LOAD]\n"
	"Defaults: a full hard disk of 1676 GiB (1.8 TB), an SSD share of 2.67% of that (400 GB for\n"
	"15 TB), queue depth 32, and 60 virtual minutes of each load on the full cache before it is\n"
	"measured again. Under the mixed loads the cache is then removed.\n";

static const struct named_load {
	const char *name;
	struct diskmodel_load load;
	bool removal; /* is measured too */
} loads[] = {
	{"hot-mix",
	 {.read_percent = 45, .read_blocks = 16, .write_blocks = 8, .hot_percent = 90},
	 true},
	{"hot-4k",
	 {.read_percent = 70, .read_blocks = 1, .write_blocks = 1, .hot_percent = 90},
	 false},
	{"uniform-mix", {.read_percent = 45, .read_blocks = 16, .write_blocks = 8}, true},
	{"uniform-4k-read", {.read_percent = 100, .read_blocks = 1, .write_blocks = 1}, false},
	{"uniform-4k-write", {.read_blocks = 1, .write_blocks = 1}, false},
	{"seq-64k-read", {.read_percent = 100, .read_blocks = 16, .sequential = true}, false},
	{"seq-64k-write", {.write_blocks = 16, .sequential = true}, false},
	{"seq-1m-read", {.read_percent = 100, .read_blocks = 256, .sequential = true}, false},
	{"seq-1m-write", {.write_blocks = 256, .sequential = true}, false},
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

static void open_disk(const struct options *o, struct diskmodel *m, enum sds_dcache_mode mode)
{
	cache_loads_open(m, &(struct cache_setup){.disk_bytes = o->gib << 30,
						  .ssd_bytes = (o->gib << 30) / 75 * 2,
						  .mode = mode});
}

/*
 * Uses up @m, whose cache is full, or empty for a hot set. Both sides run the load equally long,
 * because the store's own caches warm up too.
 */
static void measure(const struct options *o, const struct named_load *named, struct diskmodel *m)
{
	unsigned hold_s = (unsigned)o->minutes * 60, loading_s = 0, removal_s = 0;
	struct cache_result empty, full, removing = {0}, plain_first, plain_later;
	struct diskmodel_load load = named->load;

	load.depth = (unsigned)o->depth;
	load.hot_stride = CACHE_LOADS_HOT_STRIDE;
	if (load.hot_percent)
		loading_s = load_hot_set(m, load);
	cache_loads_run(m, load, hold_s);
	full = cache_loads_run(m, load, WINDOW_S);
	if (named->removal)
		removing = cache_loads_drain(m, load, LIMIT_S, &removal_s);
	diskmodel_done(m);

	open_disk(o, m, SDS_DCACHE_WRITE_BACK);
	empty = cache_loads_run(m, load, WINDOW_S);
	diskmodel_done(m);

	open_disk(o, m, SDS_DCACHE_OFF);
	plain_first = cache_loads_run(m, load, WINDOW_S);
	cache_loads_run(m, load, loading_s + hold_s - MIN(hold_s - 1, WINDOW_S));
	plain_later = cache_loads_run(m, load, WINDOW_S);
	diskmodel_done(m);

	print(named->name, "uncached", plain_later, plain_later);
	print(named->name, "empty", empty, plain_first);
	print(named->name, "full", full, plain_later);
	if (loading_s)
		printf("%-16s the hot set loads in %u min\n", named->name, loading_s / 60);
	if (named->removal) {
		print(named->name, "removing", removing, plain_later);
		printf("%-16s the removal takes %.1f min\n", named->name, removal_s / 60.0);
	}
	fflush(stdout);
}

/* Filling is slow, so each load gets a copy of one full cache in a child process. */
static bool measure_on_copy(const struct options *o, const struct named_load *named,
			    struct diskmodel *filled)
{
	struct diskmodel fresh;
	int status;
	pid_t pid;

	if (named->load.hot_percent) {
		open_disk(o, &fresh, SDS_DCACHE_WRITE_BACK);
		measure(o, named, &fresh);
		return true;
	}
	if (!filled->store) {
		open_disk(o, filled, SDS_DCACHE_WRITE_BACK);
		cache_loads_fill(filled, 0.97); /* a large cache levels off at 98% */
	}
	pid = fork();
	if (pid == 0) {
		measure(o, named, filled);
		_exit(0);
	}
	return pid > 0 && waitpid(pid, &status, 0) == pid && status == 0;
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
	struct diskmodel filled = {0};
	unsigned measured = 0;

	for (int i = 1; i < argc; i += 2)
		if (i + 1 == argc || parse_value(&o, argv[i], argv[i + 1])) {
			fputs(usage, stderr);
			return 2;
		}
	for (size_t i = 0; i < sizeof(loads) / sizeof(loads[0]); i++)
		if (strstr(loads[i].name, o.only)) {
			if (!measure_on_copy(&o, &loads[i], &filled))
				return 1;
			measured++;
		}
	if (filled.store)
		diskmodel_done(&filled);
	if (!measured)
		fprintf(stderr, "ashlar-bench-cache: no load's name contains \"%s\"\n", o.only);
	return measured ? 0 : 2;
}
