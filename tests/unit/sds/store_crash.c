// SPDX-License-Identifier: MIT
/*
 * Crash points: a random workload against a model, the power cut at a random moment, the store
 * opened again and compared, over and over on one disk.
 *
 *   ashlar-crashtest [--points N] [--seed S] [--cache] [--seal] [--small] [--carry]
 *                    [--leave-out RULE] [--all-rules]
 *
 * One seed runs a number of points on a disk with a write-through cache, the next on one with a
 * volatile cache. Prints the seed and the place of the first violation and exits 1. With
 * --leave-out a violation is what is wanted: exit 0 if one was found.
 */
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/clean.h"
#include "tests/unit/rule_switch.h"
#include "tests/unit/sds/store_crash.h"

/* Where no journal block lies that is in use or was being written, or 0. */
static uint64_t unused_journal_block(struct crash *t)
{
	const struct sds_store *s = t->r.store;
	uint64_t first = s ? s->j.submit_seq + 1 : 0, end = s ? s->j.durable_tail + s->j.blocks : 0;

	if (!s || !s->started || end <= first)
		return 0;
	return s->label.geo.journal_offset +
	       (first + below(t, end - first)) % s->j.blocks * ASH_BLOCK_BYTES;
}

static void note_journal(struct counts *n, const struct sds_store *s)
{
	n->cuts_with_lazy_records += s->j.lazy != 0;
	n->cuts_leading += sds_journal_awaits_data(s);
	n->cuts_sealed_by_fua += s->disk->write_back && s->stats.first_writes &&
				 !s->flush_started && s->j.sealed == s->j.fw_last;
}

static void crash_now(struct crash *t)
{
	if (t->r.store && t->r.store->started)
		note_journal(t->n, t->r.store);
	crash_cache_note_cut(t);
	if (t->n->with_carry)
		crash_carry_note_cut(t);
	t->n->cuts_compacting += t->r.store && t->r.store->shards.compactor.busy;
	for (unsigned p = 0; p < MODEL_PLACES && t->n->with_small && t->inflight && t->r.store; p++)
		crash_promised(t, p);
	t->n->cuts_moving += t->r.store && t->r.store->moves;
	if (below(t, 5)) {
		uint64_t at = below(t, 4) ? 0 : unused_journal_block(t);

		rig_cut(&t->r);
		if (at) /* until it is written again */
			simdisk_medium_error(t->r.disk, at);
		t->n->unreadable += at != 0;
	} else {
		rig_kill(&t->r);
		t->n->kills++;
	}
	if (t->n->with_carry)
		crash_carry_note_torn_pages(t);
}

/* On a large disk, chunks that lie in different blocks of the table. */
static void scatter(struct crash *t)
{
	struct sds_store *s = t->r.store;

	for (uint32_t i = s->free_count; i > 1 && s->extents > EXTENTS; i--) {
		uint32_t at = (uint32_t)below(t, i), ext = s->free[at];

		s->free[at] = s->free[i - 1];
		s->free[i - 1] = ext;
	}
}

/* Fewer pages than chunks, some of them borrowed: write-back has to read, and reads read ahead. */
static void shrink_cache(struct crash *t)
{
	uint64_t pages = below(t, 2) ? below(t, 8) : EXTENTS_MANY;
	struct sds_cache *cache = sds_cache_new(pages * sizeof(struct sds_page));

	assert(cache);
	t->r.store->pages.count = 3;
	sds_store_use_cache(t->r.store, cache);
	sds_cache_put(cache);
}

/* The power goes while the store recovers. */
static void interrupted_open(struct crash *t)
{
	unsigned steps = (unsigned)below(t, 60);
	struct rig *r = &t->r;

	crash_keep_worn(t);
	rig_open_begin(r, steps);
	while (r->flag && !r->store && (r->w.tasks || simdisk_handle(r->disk)->inflight))
		simworld_step(&r->w);
	crash_now(t);
	t->n->second++;
}

static bool reopen(struct crash *t)
{
	struct rig *r = &t->r;
	int status;

	while (below(t, 5) == 0)
		interrupted_open(t);
	if (r->ssd)
		simdisk_set_fault(r->ssd, NULL, NULL);
	else
		crash_plan_open_fault(t);
	status = rig_open(r);
	t->fault = FAULT_NONE;
	crash_renew(t);
	t->opening = false;
	/* Nothing is lost for it. */
	if ((status == -EIO || status == -EBADMSG || status == -EROFS) && t->fault_hit) {
		t->n->open_failed++;
		crash_carry_forget(t);
		t->worn = 0;
		status = rig_open(r);
	}
	if (status) {
		model_violation(&t->m, "opening gives %d", status);
		return false;
	}
	t->n->carried += r->store->ck.worn != 0;
	if (t->small_blocks) /* so that several are in flight at once */
		r->store->j.room = t->n->with_small ? 1000 : 600;
	if (t->small_cache)
		shrink_cache(t);
	scatter(t);
	if (below(t, 8))
		sds_store_set_eager_zones(r->store, 1U << below(t, 7));
	if (t->n->with_small)
		sds_store_set_policy(r->store, crash_small_policy, t);
	sds_store_set_lineage(r->store, crash_lineage, NULL);
	if (t->n->with_carry)
		crash_carry_check(t);
	return true;
}

static void forget_flights(struct crash *t)
{
	t->n->inflight += t->inflight;
	for (unsigned i = 0; i < INFLIGHT; i++)
		t->f[i].used = false;
	t->inflight = 0;
	t->stamping = false;
	for (unsigned p = 0; p < MODEL_PLACES; p++)
		for (unsigned i = 0; i < MODEL_BLOCKS; i++)
			t->m.c[p].b[i].busy = false;
}

static void note_stats(struct crash *t)
{
	struct sds_store_stats st;

	sds_store_stats(t->r.store, &st);
	t->n->checkpoints += st.checkpoints;
	t->n->evictions += st.al_evictions;
	t->n->zoned_writes += t->r.store->zones.covered;
	t->n->grown += st.grown;
	t->n->shrunk += st.shrunk;
	t->n->moved_cells += st.moved_cells;
	t->n->compacted += t->r.store->shards.compactor.moved_blocks;
}

static void clean_close(struct crash *t)
{
	int result;

	t->fault = FAULT_NONE;
	for (unsigned i = 0; i < RIG_STEPS && t->inflight && !t->m.why[0]; i++)
		if (!simworld_step(&t->r.w))
			break;
	if (t->inflight && !t->m.why[0])
		model_violation(&t->m, "%u operations never end", t->inflight);
	if (t->m.why[0])
		return;
	note_stats(t);
	result = rig_close(&t->r);
	if (result == -ETIME || (result && !t->fault_hit))
		model_violation(&t->m, "closing gives %d", result);
	if (!result)
		model_flushed(&t->m, t->m.clock);
	t->n->closes++;
	crash_carry_forget(t);
	forget_flights(t);
}

/* The power goes while the store closes. */
static void interrupted_close(struct crash *t)
{
	unsigned steps = (unsigned)below(t, 150);

	note_stats(t);
	rig_close_begin(&t->r);
	if (t->r.ssd && below(t, 3)) {
		crash_warm_reach_saving(t);
		steps = (unsigned)below(t, 8);
	}
	while (steps-- > 0 && !t->r.flag && !t->m.why[0])
		rig_close_step(&t->r);
	while (t->r.flag && t->r.w.tasks)
		simworld_step(&t->r.w);
	crash_now(t);
	forget_flights(t);
}

static bool is_carrying(const struct sds_store *s)
{
	return s->ck.target && s->ck.sums_seq > s->j.durable;
}

/*
 * Sparse journal blocks and few overwrites per chunk, until a checkpoint carries their checksums.
 * The cut follows at once, or up to two checkpoints later.
 */
static void reach_carry(struct crash *t)
{
	unsigned after = (unsigned)below(t, below(t, 2) ? 8 : 400);

	t->scattered = t->overwrites = true;
	t->depth = 1 + (unsigned)below(t, 4);
	t->places = MODEL_PLACES;
	for (unsigned i = 0;
	     i < 1000 && !is_carrying(t->r.store) && !t->r.store->failed && !t->m.why[0]; i++)
		crash_workload_step(t);
	while (after-- > 0 && !t->m.why[0])
		crash_workload_step(t);
	t->scattered = false;
}

static void one_point(struct crash *t)
{
	unsigned steps = (unsigned)below(t, below(t, 4) ? 400 : 40);
	bool closes;

	t->depth = 1 + (unsigned)below(t, below(t, 4) ? 12 : INFLIGHT);
	t->commits = below(t, 5) == 0;
	t->first_place = (unsigned)below(t, MODEL_PLACES);
	t->masks |=
		below(t, POINTS_PER_SEED / 2) == 0; /* late, so that the table is a used extent */
	crash_plan_fault(t);
	if (t->r.ssd) {
		t->fault = FAULT_NONE; /* those aim at places of the disk, which the cache hides */
		crash_cache_plan(t);
	}
	if (t->n->with_small) { /* in the first cycles, extents come into being that shrink later */
		t->policy = below(t, 4) ? SDS_SMALL_NEW : (uint8_t)below(t, SDS_SMALL_NEW);
		if (below(t, 4) == 0)
			sds_store_note_incompat(t->r.store, SDS_INCOMPAT_SMALL);
	}
	if (below(t, 4) == 0)
		sds_store_note_incompat(t->r.store, SDS_INCOMPAT_ZONES);
	if (below(t, 4) == 0)
		sds_store_note_incompat(t->r.store, SDS_INCOMPAT_REDO);
	t->places = 1 + (unsigned)below(t, MODEL_PLACES);
	t->weight_write = 30 + (unsigned)below(t, 50);
	t->weight_clear = 2 + (unsigned)below(t, 18);
	t->overwrites = simdisk_handle(t->r.disk)->rotational && below(t, 3) == 0;
	if (t->overwrites) {
		t->places = MODEL_PLACES;
		t->weight_write = 90;
		t->weight_clear = 0;
	}
	if (t->n->with_carry) {
		reach_carry(t);
		steps = below(t, 4) ? 0 : steps;
	}
	for (unsigned i = 0; i < steps && !t->m.why[0]; i++) {
		if (t->r.ssd)
			crash_cache_step(t);
		/* Just before a cut, so that the label may be in flight. */
		t->sealing |= t->shards && i + 12 > steps;
		if (t->sealing && below(t, 3) == 0)
			(below(t, 2) ? crash_stubs_step : crash_shards_step)(t);
		crash_workload_step(t);
	}
	if (t->m.why[0])
		return;
	closes = below(t, t->r.ssd ? 3 : 40) == 0;
	if (closes) {
		clean_close(t);
		if (t->m.why[0])
			return;
	} else if (below(t, t->r.ssd ? 5 : 30) == 0) {
		interrupted_close(t);
	} else {
		note_stats(t);
		t->n->failed_store += t->r.store->failed != 0;
		crash_now(t);
		forget_flights(t);
	}
	t->n->points++;
	if (t->r.ssd)
		crash_warm_between(t, closes);
	if (!reopen(t))
		return;
	crash_check_all(t, false);
	if (below(t, 4) == 0)
		crash_check_all(t, true);
	if (!t->m.why[0] && below(t, 8) == 0) {
		crash_now(t);
		t->n->points++;
		if (!reopen(t))
			return;
		crash_check_all(t, true);
	}
	if (!t->m.why[0] && !t->r.ssd && below(t, 16) == 0)
		crash_rot_one(t);
}

/* Return: whether a violation was found. */
static bool run_seed(uint64_t seed, unsigned points, struct counts *n, bool verbose)
{
	struct crash *t = ash_xcalloc(1, sizeof(*t));
	struct sds_format_params params = {
		.al_capacity = seed % 3 ? 4 : EXTENTS,
		.journal_blocks = seed % 5 ? 64 : 96,
		.extents = seed / 2 % 4 ? EXTENTS : EXTENTS_MANY,
	};
	bool found;

	t->n = n;
	if (n->with_seal) {
		params.extents = seed / 2 % 3 ? EXTENTS_MANY : EXTENTS_SEALED;
		t->stubs = crash_stubs_new();
		t->shards = crash_shards_new();
	}
	if (n->with_carry) /* evictions would write the pages */
		params.al_capacity = params.extents = EXTENTS_SEALED;
	rig_init(&t->r, seed, DISK_BYTES, seed & 1);
	t->m.write_back = seed & 1;
	if (n->with_cache) /* from much smaller than the working set to larger, with 2 table blocks
			    */
		t->r.ssd = simdisk_new_second(
			&t->r.w, (seed % 3 ? 70 + seed % 4 * 60 : 700) * ASH_BLOCK_BYTES,
			seed % 9 > 1);
	if (n->with_cache)
		crash_warm_init(t);
	t->warm.lossy = seed % 5 == 2;
	t->cache_mode = seed % 7 == 3 ? SDS_DCACHE_READ : SDS_DCACHE_WRITE_BACK;
	t->small_cache = seed % 11 < 5 && (!n->with_carry || seed % 11 == 4);
	simdisk_handle(t->r.disk)->rotational = seed % 13 < 4 && !n->with_carry;
	simdisk_handle(t->r.disk)->discards = seed % 13 > 5;
	simdisk_handle(t->r.disk)->punch_locks = seed % 13 > 9;
	t->small_blocks = seed % 7 < 3;
	for (unsigned i = 0; i < INFLIGHT; i++) {
		t->f[i].data = sds_aligned(32 * ASH_BLOCK_BYTES);
		assert(t->f[i].data);
	}
	if (rig_format(&t->r, &params) || rig_open(&t->r))
		model_violation(&t->m, "cannot format and open: %d", t->r.result);
	for (unsigned i = 0; i < points && !t->m.why[0]; i++)
		one_point(t);
	n->ops += t->ops;
	n->lost_pages += simdisk_counts(t->r.disk)->lost_pages;
	found = t->m.why[0] != 0;
	if (found && verbose)
		printf("seed %llu (%s): %s\n", (unsigned long long)seed,
		       t->m.write_back ? "volatile cache" : "write-through", t->m.why);
	for (unsigned i = 0; i < INFLIGHT; i++)
		free(t->f[i].data);
	rig_done(&t->r);
	free(t->warm.image);
	if (n->with_seal) {
		crash_stubs_free(t->stubs);
		crash_shards_free(t->shards);
	}
	free(t);
	return found;
}

/* ------------------------------------------------------------ command line */

static bool run(uint64_t seed, uint64_t points, struct counts *n, bool verbose)
{
	bool found = false;

	for (; n->points < points && !found; seed++)
		found = run_seed(seed, POINTS_PER_SEED, n, verbose);
	return found;
}

static const char *const rules[] = {"SEAL",
				    "SEAL_FUA",
				    "ROLLBACK",
				    "REUSE",
				    "ORDER_FLUSH",
				    "TAIL_MOVE",
				    "TAIL_SEAL",
				    "AL_COVER",
				    "REGION_COVER",
				    "AL_CARRY",
				    "ZONE_COVER",
				    "ZONE_TAIL",
				    "ZONE_STAMP",
				    "AL_RECOVER_U",
				    "EVICT_U",
				    "STAMP",
				    "TABLE_WAL",
				    "LEAVE_CSUM",
				    "CSUM_VERIFY",
				    "JOURNAL_PREFIX",
				    "CSUM_DISTRUST",
				    "MARK_TABLE_ZERO",
				    "MARK_MOVE",
				    "PRUNE_FLUSH",
				    "CACHE_DATA_FIRST",
				    "CACHE_COMMIT",
				    "CACHE_UPDATE",
				    "CACHE_INVALIDATE",
				    "CACHE_DRAIN_FIRST",
				    "CACHE_BIND",
				    "CACHE_UNBIND",
				    "CACHE_WARM_DIRTY",
				    "CACHE_WARM_FLUSH",
				    "CACHE_WARM_LABEL",
				    "CACHE_WARM_COPIES",
				    "CACHE_WARM_ONCE",
				    "CACHE_WARM_TAG",
				    "CACHE_WARM_VERIFY"};

static const char *const seal_rules[] = {"SEAL_LABEL",	 "STUB_DIRTY",	   "STRIP_COVERED",
					 "SHARD_FUA",	 "SHARD_REUSE",	   "SHARD_READERS",
					 "SHARD_VERIFY", "SHARD_GEN_KEPT", "DOUBT_RESET",
					 "DOUBT_PUT",	 "COMPACT_CANCEL"};
static const char *const small_rules[] = {"CELL_ROLLBACK", "CELL_DIRTY", "CELL_REUSE",
					  "CELL_VERIFY",   "MOVE_FLUSH", "MOVE_PAUSE",
					  "MOVE_STATE"};
#define SMALL_RULES (sizeof(small_rules) / sizeof(small_rules[0]))
#define RULES (sizeof(rules) / sizeof(rules[0]))
#define SEAL_RULES (sizeof(seal_rules) / sizeof(seal_rules[0]))

static bool is_seal_rule(const char *name)
{
	for (size_t i = 0; i < SEAL_RULES; i++)
		if (!strcmp(name, seal_rules[i]))
			return true;
	return false;
}

static bool is_cache_rule(const char *name)
{
	return !strncmp(name, "CACHE_", 6);
}

static bool is_small_rule(const char *name)
{
	return !strncmp(name, "CELL_", 5) || !strncmp(name, "MOVE_", 5);
}

static const char *rule_at(size_t i)
{
	if (i < RULES)
		return rules[i];
	return i < RULES + SEAL_RULES ? seal_rules[i - RULES] : small_rules[i - RULES - SEAL_RULES];
}

/* Each rule in a process of its own. Return: rules whose absence went unnoticed. */
static int all_rules(uint64_t seed, uint64_t points)
{
	int missed = 0;

	for (size_t i = 0; i < RULES + SEAL_RULES + SMALL_RULES; i++) {
		const char *rule = rule_at(i);
		int status;
		pid_t pid;

		fflush(stdout);
		pid = fork();
		if (pid == 0) {
			struct counts n = {.with_cache = is_cache_rule(rule),
					   .with_seal = is_seal_rule(rule),
					   .with_small = is_small_rule(rule)};
			bool found = disable_rule(rule);

			if (found) {
				printf("%-15s ", rule);
				found = run(seed, points, &n, true);
			}
			printf("%-15s %s after %llu points\n", rule, found ? "found" : "NOT FOUND",
			       (unsigned long long)n.points);
			fflush(stdout);
			_exit(!found);
		}
		if (pid < 0 || waitpid(pid, &status, 0) < 0 || status != 0) {
			printf("%-15s missed or died (status %d)\n", rule, status);
			missed++;
		}
	}
	return missed;
}

static void print_counts(const struct counts *n, double seconds)
{
	printf("points=%llu seconds=%.1f operations=%llu reads=%llu in_flight_at_cut=%llu "
	       "blocks_changed_by_cut=%llu torn=%llu cuts_while_recovering=%llu clean_closes=%llu "
	       "rots_noticed=%llu no_space=%llu unknown_checksums=%llu checkpoints=%llu "
	       "evictions=%llu pages_lost=%llu failed_data=%llu failed_store=%llu kills=%llu unreadable=%llu "
	       "worn=%llu failed_openings=%llu unverified=%llu carried=%llu equal=%llu masks=%llu\n",
	       (unsigned long long)n->points, seconds, (unsigned long long)n->ops,
	       (unsigned long long)n->reads, (unsigned long long)n->inflight,
	       (unsigned long long)n->changed, (unsigned long long)n->torn,
	       (unsigned long long)n->second, (unsigned long long)n->closes,
	       (unsigned long long)n->rots, (unsigned long long)n->nospace,
	       (unsigned long long)n->unknown, (unsigned long long)n->checkpoints,
	       (unsigned long long)n->evictions, (unsigned long long)n->lost_pages,
	       (unsigned long long)n->failed_data, (unsigned long long)n->failed_store,
	       (unsigned long long)n->kills, (unsigned long long)n->unreadable,
	       (unsigned long long)n->worn, (unsigned long long)n->open_failed,
	       (unsigned long long)n->unverified, (unsigned long long)n->carried,
	       (unsigned long long)n->equal, (unsigned long long)n->masks);
	printf("cuts_with_leading_data=%llu cuts_sealed_by_fua=%llu zoned_writes=%llu cuts_with_lazy_records=%llu\n",
	       (unsigned long long)n->cuts_leading, (unsigned long long)n->cuts_sealed_by_fua,
	       (unsigned long long)n->zoned_writes, (unsigned long long)n->cuts_with_lazy_records);
	if (n->with_seal)
		printf("stubs=%llu strips=%llu shard_puts=%llu shard_frees=%llu layer_drops=%llu "
		       "split_shards=%llu compacted_blocks=%llu cuts_while_compacting=%llu\n",
		       (unsigned long long)n->stubs, (unsigned long long)n->strips,
		       (unsigned long long)n->shard_puts, (unsigned long long)n->shard_frees,
		       (unsigned long long)n->shard_drops, (unsigned long long)n->split_shards,
		       (unsigned long long)n->compacted, (unsigned long long)n->cuts_compacting);
	if (n->with_small)
		printf("small_writes=%llu small_overwrites=%llu wide_entries=%llu grown=%llu shrunk=%llu "
		       "moved_cells=%llu cuts_while_relocating=%llu\n",
		       (unsigned long long)n->small_writes, (unsigned long long)n->small_overwrites,
		       (unsigned long long)n->wide, (unsigned long long)n->grown,
		       (unsigned long long)n->shrunk, (unsigned long long)n->moved_cells,
		       (unsigned long long)n->cuts_moving);
	if (n->with_carry)
		printf("cuts_while_carrying=%llu cuts_after_carry=%llu verified_by_carry=%llu\n",
		       (unsigned long long)n->cuts_carrying,
		       (unsigned long long)n->cuts_after_carry,
		       (unsigned long long)n->verified_by_carry);
	if (n->with_cache)
		printf("cuts_with_dirty_lines=%llu cuts_during_removal=%llu cuts_while_binding=%llu "
		       "cache_hits=%llu ssd_faults=%llu cuts_while_saving=%llu kept_lines=%llu "
		       "missing_lines=%llu outdated_lists=%llu uncertain_lists=%llu\n",
		       (unsigned long long)n->cuts_dirty, (unsigned long long)n->cuts_removing,
		       (unsigned long long)n->cuts_binding, (unsigned long long)n->cache_hits,
		       (unsigned long long)n->ssd_faults, (unsigned long long)n->cuts_saving,
		       (unsigned long long)n->kept_lines, (unsigned long long)n->missing_lines,
		       (unsigned long long)n->outdated_lists,
		       (unsigned long long)n->uncertain_lists);
}

/* A run that met none of something has not tested it. */
static bool met_everything(const struct counts *n)
{
	if (n->with_carry)
		return n->cuts_carrying && n->cuts_after_carry && n->verified_by_carry;
	if (n->with_seal &&
	    !(n->stubs && n->strips && n->shard_puts && n->shard_frees && n->shard_drops &&
	      n->split_shards && n->compacted && n->cuts_compacting))
		return false;
	if (n->with_small && !(n->small_writes && n->small_overwrites && n->wide && n->grown &&
			       n->shrunk && n->moved_cells && n->cuts_moving))
		return false;
	if (n->with_cache)
		return n->cuts_dirty && n->cuts_removing && n->cuts_binding && n->cache_hits &&
		       n->ssd_faults && n->failed_store && n->torn && n->second && n->kills &&
		       n->cuts_saving && n->kept_lines && n->missing_lines && n->outdated_lists &&
		       n->uncertain_lists;
	return n->inflight && n->changed && n->torn && n->second && n->closes && n->rots &&
	       n->nospace && n->unknown && n->checkpoints && n->evictions && n->lost_pages &&
	       n->failed_data && n->failed_store && n->kills && n->unreadable && n->worn &&
	       n->open_failed && n->unverified && n->carried && n->equal && n->masks &&
	       n->cuts_leading && n->cuts_sealed_by_fua && n->zoned_writes &&
	       n->cuts_with_lazy_records;
}

static double now_seconds(void)
{
	struct timespec ts;

	clock_gettime(CLOCK_MONOTONIC, &ts);
	return (double)ts.tv_sec + (double)ts.tv_nsec / 1e9;
}

static int usage(const char *me)
{
	fprintf(stderr,
		"usage: %s [--points N] [--seed S] [--cache] [--seal] [--small] [--carry] [--leave-out RULE] [--all-rules]\n"
		"--leave-out and --all-rules need a build of the preset \"switches\".\n",
		me);
	return 2;
}

int main(int argc, char **argv)
{
	uint64_t points = 10000, seed = 1;
	const char *rule = NULL;
	bool every_rule = false, found;
	struct counts n = {0};
	double start = now_seconds();

	ash_slow_asserts = true;
	for (int i = 1; i < argc; i++) {
		if (!strcmp(argv[i], "--points") && i + 1 < argc)
			points = strtoull(argv[++i], NULL, 0);
		else if (!strcmp(argv[i], "--seed") && i + 1 < argc)
			seed = strtoull(argv[++i], NULL, 0);
		else if (!strcmp(argv[i], "--leave-out") && i + 1 < argc)
			rule = argv[++i];
		else if (!strcmp(argv[i], "--cache"))
			n.with_cache = true;
		else if (!strcmp(argv[i], "--seal"))
			n.with_seal = true;
		else if (!strcmp(argv[i], "--small"))
			n.with_small = true;
		else if (!strcmp(argv[i], "--carry"))
			n.with_carry = true;
		else if (!strcmp(argv[i], "--all-rules"))
			every_rule = true;
		else
			return usage(argv[0]);
	}
	if (every_rule)
		return all_rules(seed, points) != 0;
	if (rule && !disable_rule(rule))
		return usage(argv[0]);
	n.with_cache |= rule && is_cache_rule(rule);
	n.with_seal |= rule && is_seal_rule(rule);
	n.with_small |= rule && is_small_rule(rule);
	found = run(seed, points, &n, true);
	print_counts(&n, now_seconds() - start);
	if (rule) {
		printf("rule %s left out: %s\n", rule, found ? "violation found" : "NOT NOTICED");
		return !found;
	}
	if (!found && points >= (n.with_carry ? 200 : 5000) && !met_everything(&n)) {
		printf("something was never met\n");
		return 1;
	}
	return found;
}
