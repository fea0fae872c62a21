// SPDX-License-Identifier: MIT
/*
 * `--timeline` runs statements, separated by semicolons, on the cluster that the other options
 * describe. A statement is a verb, an operand, and arguments of the form key=value. Servers (S),
 * their disks (D) and volumes (V) count from 1, and may be a range, as in 1-6, or `all`. Sizes and
 * times (T) take the CLI's units. The run fails if a command is refused, an I/O fails or a wait
 * times out.
 *
 * Loads and measurements:
 *   load NAME           Starts a guest. volumes=1 depth=1 (for each volume) reads=45 (percent)
 *                       read-size=64KiB write-size=32KiB size= (sets both) span= (of each volume)
 *                       kind=write|discard|zero sequential=0 fua=0 flush-every=0 (I/Os)
 *                       total=0 (I/Os, after which it ends) iops=0 (Poisson arrivals, up to depth)
 *   end NAME            It starts no more I/O.
 *   run T               Lets time pass; with since-mark=1, until T has passed since the last mark.
 *   mark LABEL          Reports the interval since the last mark: its events, the cluster, and each
 *                       guest's IOPS, worst whole second, p99, longest I/O and longest flush. I/Os
 *                       in flight count with their age. The label `-` prints only the events.
 *   series T count=1    Runs and marks, repeatedly.
 *   until CONDITION     Waits until it has held for=0s, within=10m. `within=0` is an assertion.
 *                       healthy, degraded, building, served: the PGs of all pools
 *                       redundant: each has two replicas that are in sync or promotable
 *                       led: the MDMs have a leader
 *                       drained: guests that have ended or have a total have no I/O in flight
 *                       layered, merged, sealed, migrated, freed: each of volumes=all
 *                       scrubbed, cache-full: each open device
 *                       an event's code: the MDM has logged it, after the last one awaited
 *   trace on|off        Prints logs, I/Os and disk requests.
 *
 * Faults and commands (actions.c):
 *   crash S             The SDS dies, and its supervisor reports the exit.
 *   power-off S         Its server goes silent.
 *   stop S; start S     A clean stop; a start after any of these three.
 *   add S               One of --late-sds joins.
 *   maintain S          Enters maintenance, with protected=0; `return S` leaves it.
 *   cache S             Adds a write-back cache of --ssd-cache to each disk.
 *   pull S disk=1       The disk fails every request.
 *   hang S disk=1       It begins no request until `resume S disk=1`.
 *   slow S disk=1       Every request takes by=0ms longer, and a discard takes discard=0ms.
 *   remove S disk=1     Drains and removes the device.
 *   drill S             Starts a built-in drill of the SDS, its fault-set=1 or its first device=1:
 *                       rehearse=0 outage=0s before=5s. With slice=T, a rehearsal compares
 *                       policies=POLICY+POLICY...
 *   report              Prints the newest drill, and the trials of a rehearsal.
 *   what-if S           Predicts the loss of the SDS, its fault-set=1 or its first device=1.
 *   fail-leader         The MDM leader dies, and returns as a follower. Needs --mdms 3.
 *   snapshot V          Needs --thin, like the next four. `unsnapshot V` deletes the last one.
 *   revert V            Unmaps the volume, reverts it to its last snapshot, and maps it again.
 *   clone V             A new clone takes the volume's place for later statements.
 *   seal V              Seals it now, with the pool's erasure code.
 *   migrate V           Moves it to pool=2.
 *   delete V            Unmaps and purges it.
 *   class V             Puts the volumes in a new service class: min= weight= iops= bandwidth=
 * burst= pool 1|2            Sets pgs= rebuild=POLICY rebalance=POLICY erasure-code=K+M. scrub 1|2
 * Starts a scrub of the pool.
 *
 * For example, with --sds 4 --devices 1 --device-size 8GiB --volumes 2 --volume-size 1GiB --pgs 64:
 *   load guest volumes=all depth=4; run 10s; mark before; hang 1; until degraded; mark hang;
 *   slow 1 by=100ms; resume 1; series 10s count=6
 */
#include "tests/bench/cluster/timeline.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "mdm/core/state/state.h"
#include "sds/core/device/device.h"

#define LOOK_NS (50 * SIM_MS)
#define WAIT_US (600 * SIM_S / SIM_US)
#define FULL_CACHE_PERCENT 15U /* dirty; from there on, each cold write has to drain another */
#define BLOCKS_PER_MIB ((double)(1U << 20) / ASH_BLOCK_BYTES)

/* ------------------------------------------------------------ arguments */

void timeline_fail(struct timeline *t, const char *why)
{
	sim_fail(t->w, "timeline", "`%s %s` at %.2f s: %s", t->word[0],
		 t->words > 1 ? t->word[1] : "", (double)(t->w->now - t->begun_ns) / SIM_S, why);
}

const char *timeline_text(const struct timeline *t, const char *key, const char *fallback)
{
	size_t length = strlen(key);

	for (unsigned i = 2; i < t->words; i++)
		if (!strncmp(t->word[i], key, length) && t->word[i][length] == '=')
			return t->word[i] + length + 1;
	return fallback;
}

static uint64_t parse(struct timeline *t, const char *text, enum ash_unit unit)
{
	struct ash_quantity q;
	char why[160];

	if (!ash_quantity_parse(text, unit, &q) && !q.unitless)
		return q.value;
	snprintf(why, sizeof(why), "\"%.40s\" %s", text, q.unitless ? "needs a unit" : q.why);
	timeline_fail(t, why);
	return 0;
}

uint64_t timeline_number(struct timeline *t, const char *key, enum ash_unit unit, uint64_t fallback)
{
	const char *text = timeline_text(t, key, NULL);

	return text ? parse(t, text, unit) : fallback;
}

bool timeline_range(struct timeline *t, const char *text, uint64_t limit, unsigned *ret_first,
		    unsigned *ret_count)
{
	uint64_t first = 1, last = limit;
	char *end = "";

	if (strcmp(text, "all")) {
		first = last = strtoull(text, &end, 10);
		if (*end == '-')
			last = strtoull(end + 1, &end, 10);
	}
	if (*end || !first || first > last || last > limit) {
		timeline_fail(t, "no such server, disk or volume");
		return false;
	}
	*ret_first = (unsigned)first - 1;
	*ret_count = (unsigned)(last - first) + 1;
	return true;
}

/* ------------------------------------------------------------ loads */

static bool fits(const struct timeline *t, const struct model_load_spec *spec, uint64_t bytes,
		 bool has_data)
{
	return bytes && bytes % ASH_BLOCK_BYTES == 0 && bytes <= spec->span_bytes &&
	       spec->span_bytes <= t->c->shape.volume_bytes &&
	       (!has_data || bytes <= ASH_CHUNK_BYTES);
}

static void start_load(struct timeline *t, const char *name)
{
	uint64_t bytes = timeline_number(t, "size", ASH_UNIT_BYTES, 0);
	const char *kind = timeline_text(t, "kind", "write");
	bool writes = !strcmp(kind, "write");
	struct timeline_load *l = &t->load[t->loads];
	struct model_load_spec spec = {
		.read_percent = timeline_number(t, "reads", ASH_UNIT_PERCENT, writes ? 45 : 0),
		.read_bytes = timeline_number(t, "read-size", ASH_UNIT_BYTES, bytes ?: 64U << 10),
		.write_bytes = timeline_number(t, "write-size", ASH_UNIT_BYTES, bytes ?: 32U << 10),
		.span_bytes = timeline_number(t, "span", ASH_UNIT_BYTES, t->c->shape.volume_bytes),
		.sequential = timeline_number(t, "sequential", ASH_UNIT_COUNT, 0),
		.fua = timeline_number(t, "fua", ASH_UNIT_COUNT, 0),
		.flush_every = timeline_number(t, "flush-every", ASH_UNIT_COUNT, 0),
		.depth = timeline_number(t, "depth", ASH_UNIT_COUNT, 1),
		.total = timeline_number(t, "total", ASH_UNIT_COUNT, 0),
		.iops = timeline_number(t, "iops", ASH_UNIT_COUNT, 0),
		.discards = !strcmp(kind, "discard"),
		.zeroes = !strcmp(kind, "zero"),
		.stream = MODEL_SNAPSHOTS_MAX + 2 + t->loads,
		.varied = true,
		.bounded = true};

	if (t->loads == TIMELINE_LOADS_MAX)
		timeline_fail(t, "too many loads");
	if (!writes && !spec.discards && !spec.zeroes)
		timeline_fail(t, "unknown kind");
	if ((spec.read_percent && !fits(t, &spec, spec.read_bytes, true)) ||
	    !fits(t, &spec, spec.write_bytes, writes))
		timeline_fail(t,
			      "a size is whole blocks within the span, and at most 1 MiB of data");
	if (t->w->failed || !timeline_range(t, timeline_text(t, "volumes", "1"),
					    t->c->shape.volumes, &l->first_volume, &l->volumes))
		return;
	for (unsigned v = l->first_volume; v < l->first_volume + l->volumes; v++)
		if (!t->c->volume[v].handle) {
			timeline_fail(t, "a volume has been deleted");
			return;
		}
	spec.first_volume = l->first_volume;
	snprintf(l->name, sizeof(l->name), "%s", name);
	l->load = model_load_new(t->c, &spec);
	t->loads++;
	model_load_activate(l->load, l->volumes);
}

static void end_load(struct timeline *t, const char *name)
{
	for (struct timeline_load *l = t->load; l < t->load + t->loads; l++)
		if (!l->stopped && !strcmp(l->name, name)) {
			model_load_stop(l->load);
			l->stopped = true;
			return;
		}
	timeline_fail(t, "no such load is running");
}

/* ------------------------------------------------------------ marks */

static void pass(struct timeline *t, uint64_t ns)
{
	for (uint64_t end = t->w->now + ns; t->w->now < end && !t->w->failed;) {
		model_run(t->c, MIN(LOOK_NS, end - t->w->now));
		t->most_degraded = MAX(t->most_degraded, model_count_pgs(t->c).degraded);
	}
}

static void print_events(struct timeline *t)
{
	const struct mdm_state *st = sim_mdm_state(t->c->sim.mdm);

	for (size_t i = 0; st && i < st->events_count; i++)
		if (st->events[i]->seq >= t->printed_event) {
			printf("result=event code=%s message=\"%s\"\n", st->events[i]->code,
			       st->events[i]->message);
			t->printed_event = st->events[i]->seq + 1;
		}
}

/* An SDS's counts of blocks end with its process. */
static struct timeline_totals totals_of(const struct timeline *t)
{
	struct timeline_totals totals = {.at_ns = t->w->now};
	struct sds_stats stats;

	for (struct model_server *s = t->c->server; s < t->c->server + t->c->shape.servers; s++) {
		for (unsigned d = 0; d < t->c->shape.disks; d++)
			totals.busy_ns += s->disk[d].counts.busy_ns;
		if (!s->p)
			continue;
		sds_stats(s->core, &stats);
		totals.sent_blocks += stats.resync_blocks_sent;
		totals.compared_blocks += stats.resync_blocks_sent + stats.resync_blocks_skipped;
	}
	return totals;
}

static double mib_between(uint64_t from_blocks, uint64_t to_blocks)
{
	return (double)(MAX(from_blocks, to_blocks) - from_blocks) / BLOCKS_PER_MIB;
}

static void mark(struct timeline *t, const char *label)
{
	struct timeline_totals from = t->marked, to = totals_of(t);
	double seconds = (double)MAX(to.at_ns - from.at_ns, 1) / SIM_S;
	bool prints = strcmp(label, "-");

	print_events(t);
	if (prints)
		printf("result=mark mark=%s at=%.2f seconds=%.2f disk_busy=%.2f compared_mib=%.1f "
		       "sent_mib=%.1f degraded_pgs=%u most_degraded_pgs=%u exposed_pgs=%u\n",
		       label, (double)(to.at_ns - t->begun_ns) / SIM_S, seconds,
		       (double)(to.busy_ns - from.busy_ns) / SIM_S / seconds /
			       (double)(t->c->shape.servers * t->c->shape.disks),
		       mib_between(from.compared_blocks, to.compared_blocks),
		       mib_between(from.sent_blocks, to.sent_blocks),
		       model_count_pgs(t->c).degraded, t->most_degraded,
		       model_count_pgs(t->c).exposed);
	for (struct timeline_load *l = t->load; l < t->load + t->loads; l++) {
		struct model_interval v = model_load_interval(l->load);

		if (prints && (v.completed || v.longest_ns || !l->stopped))
			printf("result=load mark=%s load=%s iops=%.1f least_iops=%llu p99_ms=%.1f "
			       "longest_ms=%.1f longest_flush_ms=%.1f\n",
			       label, l->name, (double)v.completed * SIM_S / (double)MAX(v.ns, 1),
			       (unsigned long long)v.least_iops, v.p99_ms,
			       (double)v.longest_ns / SIM_MS, (double)v.longest_flush_ns / SIM_MS);
	}
	fflush(stdout);
	t->marked = to;
	t->most_degraded = 0;
}

static void run(struct timeline *t, const char *time)
{
	bool since_mark = timeline_number(t, "since-mark", ASH_UNIT_COUNT, 0);
	uint64_t end =
		(since_mark ? t->marked.at_ns : t->w->now) + parse(t, time, ASH_UNIT_US) * SIM_US;

	pass(t, end - MIN(end, t->w->now));
}

static void run_series(struct timeline *t, const char *time)
{
	uint64_t count = timeline_number(t, "count", ASH_UNIT_COUNT, 1);
	char label[24];

	for (unsigned i = 1; i <= count && !t->w->failed; i++) {
		run(t, time);
		snprintf(label, sizeof(label), "%u", i);
		mark(t, label);
	}
}

static void set_trace(struct timeline *t, const char *state)
{
	t->w->tracing = !strcmp(state, "on");
}

/* ------------------------------------------------------------ conditions */

static bool take_event(struct timeline *t, const char *code)
{
	const struct mdm_state *st = sim_mdm_state(t->c->sim.mdm);

	for (size_t i = 0; st && i < st->events_count; i++)
		if (st->events[i]->seq >= t->awaited_event && !strcmp(st->events[i]->code, code)) {
			t->awaited_event = st->events[i]->seq + 1;
			return true;
		}
	return false;
}

static bool is_drained(const struct timeline *t)
{
	for (unsigned i = 0; i < t->loads; i++)
		if (model_load_is_ending(t->load[i].load))
			return false;
	return true;
}

static bool is_scrubbed(const struct timeline *t, const struct model_server *s, uint64_t device)
{
	uint64_t pool = ash_map_device(t->c->sim.map, device)->pool;

	return sds_scrubbed(s->core, device, ash_map_pool(t->c->sim.map, pool)->scrub.run, NULL);
}

static bool has_full_cache(const struct timeline *t, const struct model_server *s, uint64_t device)
{
	const struct sds_dev *dev = dev_by_id(s->core, device);
	struct sds_dcache_stats stats;

	sds_dcache_stats(dev->cache.ssd, &stats);
	return stats.bytes && stats.dirty_bytes * 100 >= stats.bytes * FULL_CACHE_PERCENT;
}

static bool holds_for_devices(const struct timeline *t,
			      bool (*holds)(const struct timeline *t, const struct model_server *s,
					    uint64_t device))
{
	for (const struct model_server *s = t->c->server; s < t->c->server + t->c->shape.servers;
	     s++)
		for (unsigned d = 0; s->p && d < t->c->shape.disks; d++)
			if (sds_device_store(s->core, s->device[d]) && !holds(t, s, s->device[d]))
				return false;
	return true;
}

static bool holds_for_volume(struct timeline *t, const char *condition, unsigned index)
{
	const struct ash_map_volume *v = ash_map_volume(t->c->sim.map, t->c->volume[index].id);
	const struct ash_map_layer *layer = v ? ash_map_layer(t->c->sim.map, v->layer) : NULL;
	uint64_t first_pool = index < t->c->shape.pool2_volumes ? t->c->pool2 : t->c->pool;

	if (!strcmp(condition, "layered"))
		return layer && layer->parent;
	if (!strcmp(condition, "merged"))
		return v && !(layer && layer->parent);
	if (!strcmp(condition, "sealed"))
		return v && !v->seal_request;
	if (!strcmp(condition, "migrated"))
		return v && v->pool != first_pool &&
		       (v->pool == t->c->pool || v->pool == t->c->pool2);
	if (!strcmp(condition, "freed"))
		return !v && !ash_map_tombstone(t->c->sim.map, t->c->volume[index].node);
	timeline_fail(t, "unknown condition");
	return false;
}

static bool holds(struct timeline *t, const char *condition)
{
	struct model_pgs pgs = model_count_pgs(t->c);
	unsigned first, count;

	if (isupper((unsigned char)*condition))
		return take_event(t, condition);
	if (!strcmp(condition, "healthy"))
		return !pgs.degraded && !pgs.building && !pgs.unserved;
	if (!strcmp(condition, "degraded"))
		return pgs.degraded;
	if (!strcmp(condition, "building"))
		return pgs.building;
	if (!strcmp(condition, "served"))
		return !pgs.unserved;
	if (!strcmp(condition, "redundant"))
		return !pgs.exposed;
	if (!strcmp(condition, "led"))
		return sim_mdm_leader(t->c->sim.mdm) >= 0;
	if (!strcmp(condition, "drained"))
		return is_drained(t);
	if (!strcmp(condition, "scrubbed"))
		return holds_for_devices(t, is_scrubbed);
	if (!strcmp(condition, "cache-full"))
		return holds_for_devices(t, has_full_cache);
	if (!timeline_range(t, timeline_text(t, "volumes", "all"), t->c->shape.volumes, &first,
			    &count))
		return false;
	for (unsigned v = first; v < first + count; v++)
		if (!holds_for_volume(t, condition, v))
			return false;
	return true;
}

static void wait_until(struct timeline *t, const char *condition)
{
	uint64_t deadline = t->w->now + timeline_number(t, "within", ASH_UNIT_US, WAIT_US) * SIM_US;
	uint64_t steady_ns = timeline_number(t, "for", ASH_UNIT_US, 0) * SIM_US, since = t->w->now;

	while (!t->w->failed) {
		if (!holds(t, condition))
			since = t->w->now + LOOK_NS;
		else if (t->w->now >= since + steady_ns)
			return;
		if (t->w->now >= deadline) {
			mark(t, "timeout");
			timeline_fail(t, "timed out");
		}
		pass(t, LOOK_NS);
	}
}

/* ------------------------------------------------------------ statements */

static const struct timeline_verb own_verbs[] = {
	{"load",
	 "volumes=depth=reads=size=read-size=write-size=span=kind=sequential=fua=flush-every=total=iops=",
	 .run = start_load},
	{"end", "", .run = end_load},
	{"run", "since-mark=", .run = run},
	{"mark", "", .run = mark},
	{"series", "count=", .run = run_series},
	{"until", "for=within=volumes=", .run = wait_until},
	{"trace", "", .run = set_trace},
	{0},
};

static const struct timeline_verb *find_verb(const struct timeline_verb *verb, const char *name)
{
	while (verb->name && strcmp(verb->name, name))
		verb++;
	return verb->name ? verb : NULL;
}

static bool takes(const struct timeline_verb *verb, const char *argument)
{
	for (const char *key = verb->keys; *key; key = strchr(key, '=') + 1)
		if (!strncmp(key, argument, strcspn(key, "=") + 1))
			return true;
	return false;
}

static void apply_to_server(struct timeline *t, const struct timeline_verb *verb,
			    struct model_server *s)
{
	unsigned first, count;

	if (verb->on_server)
		verb->on_server(t, s);
	else if (timeline_range(t, timeline_text(t, "disk", "1"), t->c->shape.disks, &first,
				&count))
		for (unsigned d = first; d < first + count; d++)
			verb->on_disk(t, &s->disk[d]);
}

static void execute(struct timeline *t)
{
	const struct timeline_verb *verb =
		find_verb(own_verbs, t->word[0]) ?: find_verb(timeline_actions, t->word[0]);
	const char *operand = t->words > 1 ? t->word[1] : "";
	unsigned first, count;

	if (!verb) {
		timeline_fail(t, "unknown verb");
		return;
	}
	for (unsigned i = 2; i < t->words; i++)
		if (!takes(verb, t->word[i])) {
			timeline_fail(t, "unknown argument");
			return;
		}
	if (verb->run) {
		verb->run(t, operand);
		return;
	}
	if (!timeline_range(t, operand, verb->on_volume ? t->c->shape.volumes : t->c->shape.servers,
			    &first, &count))
		return;
	for (unsigned i = first; i < first + count && !t->w->failed; i++)
		if (verb->on_volume)
			verb->on_volume(t, &t->c->volume[i]);
		else
			apply_to_server(t, verb, &t->c->server[i]);
}

void timeline_run(struct timeline *t, struct model_cluster *c, const char *text)
{
	ash_auto_free char *copy = ash_xstrdup(text);
	char *rest = copy, *statement, *word;

	t->c = c;
	t->w = c->sim.w;
	t->begun_ns = t->w->now;
	t->printed_event = t->awaited_event = sim_mdm_state(c->sim.mdm)->next_event;
	t->marked = totals_of(t);
	while (!t->w->failed && (statement = strsep(&rest, ";"))) {
		for (t->words = 0; (word = strsep(&statement, " \t\n"));)
			if (*word && t->words < TIMELINE_WORDS_MAX)
				t->word[t->words++] = word;
			else if (*word)
				timeline_fail(t, "too many arguments");
		if (t->words && !t->w->failed)
			execute(t);
	}
	print_events(t);
	for (unsigned i = 0; i < t->loads; i++)
		model_load_stop(t->load[i].load);
}

void timeline_done(struct timeline *t)
{
	while (t->loads)
		model_load_free(t->load[--t->loads].load);
}
