/* SPDX-License-Identifier: MIT */
/* The scenario "commits": a fixed series of commits, and the exact requests that each may cause. */
#include <string.h>

#include "tests/kmod/module.h"

#define POLL_NS (50 * SIM_MS)
#define CHUNKS (KM_CHUNKS / 2) /* of the volume */
#define CHUNK_A 0
#define EMPTY_GROUP 0 /* the volume has PGs 2 to 7 */

/*
 * @actions, one after the other:
 *   a, b  write to one of two chunks with different primaries; A: with FUA; x: it fails
 *   z     write zeroes to chunk a, with FUA
 *   f     flush; F: it fails
 *   m     chunk a gets another primary; M: the agent is late with that
 *   s, e  the mapping becomes shared; exclusive; S: both, before the agent looks
 *   r     the volume is routed by another table
 *   p     the PGs are merged in pairs, and split again
 *   q     they are merged into two, and split again
 *   l     a PG without a chunk of the volume loses its caches; L: that of chunk a, so the flush
 * fails
 *   -     the agent has no exclusive mapping to report, like one of an older release
 * @asked: each of these flushes once: the primary of chunk a or b, a's former one (o), or all (*).
 */
static const struct commit {
	const char *actions, *asked;
	unsigned fua_writes;
} commits[] = {
	/* An earlier open may have left unflushed writes. */
	{"aaf", "*", 0},
	{"aaf", "a", 0},
	{"abf", "ab", 0},
	{"f", "", 0},
	/* Only writes are sure to honour FUA. Failed ones may have happened. */
	{"AAf", "", 2},
	{"zzf", "a", 0},
	{"xxf", "a", 0},
	/* Failovers between the write and the flush, and a failed flush. */
	{"aamf", "a", 0},
	{"aaMf", "oa", 0},
	{"aaF", "a", 0},
	{"f", "*", 0},
	/* The shortcut, which a second write ends. */
	{"aaf", "a", 0},
	{"af", "a", 0},
	{"af", "a", 0},
	{"af", "", 1},
	{"bf", "", 1},
	{"abf", "b", 1},
	{"af", "a", 0},
	{"af", "a", 0},
	{"af", "", 1},
	/* Another host may have written. */
	{"saf", "*", 0},
	{"af", "*", 0},
	{"f", "*", 0},
	{"eaf", "*", 0},
	{"af", "", 1},
	{"Saf", "*", 0},
	{"af", "", 1},
	/* A migration, and an older agent. */
	{"raf", "*", 0},
	{"af", "", 1},
	{"paf", "*", 0},
	{"-af", "*", 0},
	{"af", "*", 0},
	/* Both PGs are parts of the one that was written. */
	{"aaqlf", "*", 0},
	{"aaqLf", "*", 0},
};

static const struct commit *commit = commits;
static const char *action;
static unsigned chunk_b, former_primary;
static uint64_t fua_before, failed_before;

static unsigned group_of(unsigned chunk)
{
	return km_group((uint64_t)chunk * ASH_CHUNK_BYTES);
}

static unsigned primary_of(unsigned chunk)
{
	return km_map.row[group_of(chunk)].primary;
}

static void submit(enum req_op op, unsigned chunk, unsigned flags)
{
	struct request rq = {.op = op, .cmd_flags = flags};

	if (op != REQ_OP_FLUSH) {
		rq.sector = (uint64_t)chunk * KM_CHUNK_SECTORS;
		rq.bytes = ASH_BLOCK_BYTES;
	}
	km_load_submit(0, &rq);
}

static void publish_map(void)
{
	for (unsigned i = 1; i <= KM_SERVERS; i++)
		km_sds[i].knows = km_map;
	km_agent_tell_now();
}

static void regroup(u32 pg_count)
{
	struct ask_pool *pool = km_dev[0]->pool;
	u32 old_count = pool->pg_count;

	pool->pg_count = pg_count;
	ask_flush_regroup(km_dev[0], old_count, false);
}

/* A loss of caches is reported only for the PGs that these sets have. */
static void merge_and_split(void)
{
	struct ask_flush *f = &km_dev[0]->flush;

	set_bit(7, f->dirty);
	set_bit(6, f->flushing);
	regroup(KM_GROUPS / 2);
	if (*f->dirty != 1U << 3 || *f->flushing != 1U << 2)
		sim_fail(&km_world, "commits", "the written PGs do not follow a merge");
	regroup(KM_GROUPS);
	if (*f->dirty != (1U << 3 | 1U << 7) || *f->flushing != (1U << 2 | 1U << 6))
		sim_fail(&km_world, "commits", "the written PGs do not follow a split");
	*f->flushing = 0;
}

static void lose_caches(unsigned group)
{
	km_count.caches_lost++;
	km_store_lose(group, 0);
	km_map_cold(group);
}

static void change_map(char what)
{
	if (what == 'M')
		km_agent_away(SIM_S);
	if (what == 'm' || what == 'M') {
		former_primary = primary_of(CHUNK_A);
		km_map_move(group_of(CHUNK_A));
	} else if (what == 'r') {
		ask_flush_regroup(km_dev[0], KM_GROUPS, true);
	} else if (what == 'p') {
		merge_and_split();
	} else if (what == 'q') {
		regroup(2);
		regroup(KM_GROUPS);
	} else if (what == 'l' || what == 'L') {
		lose_caches(what == 'l' ? EMPTY_GROUP : group_of(CHUNK_A));
	} else if (what == '-') {
		km_plan.exclusive = false;
	} else if (what == 'S') {
		km_map_share(0, true);
		km_map_share(0, false);
	} else {
		km_map_share(0, what == 's');
	}
	publish_map();
}

static void act(char what)
{
	km_plan.refused_op = what == 'x' ? ASH_OP_WRITE : what == 'F' ? ASH_OP_FLUSH : 0;
	if (strchr("abAx", what))
		submit(REQ_OP_WRITE, what == 'b' ? chunk_b : CHUNK_A, what == 'A' ? REQ_FUA : 0);
	else if (what == 'z')
		submit(REQ_OP_WRITE_ZEROES, CHUNK_A, REQ_FUA);
	else if (what == 'f' || what == 'F')
		submit(REQ_OP_FLUSH, 0, 0);
	else
		change_map(what);
}

static bool is_asked(unsigned sds)
{
	for (unsigned chunk = 0; *commit->asked == '*' && chunk < CHUNKS; chunk++)
		if (sds == primary_of(chunk))
			return true;
	return (strchr(commit->asked, 'a') && sds == primary_of(CHUNK_A)) ||
	       (strchr(commit->asked, 'b') && sds == primary_of(chunk_b)) ||
	       (strchr(commit->asked, 'o') && sds == former_primary);
}

static void check(void)
{
	uint64_t fua = ask_volume_counters(km_dev[0]).fua_writes - fua_before;
	uint64_t failed = km_count.flushes_failed - failed_before;
	unsigned asked = 0;

	for (unsigned i = 1; i <= KM_SERVERS; i++) {
		if (km_sds[i].flushes != is_asked(i))
			sim_fail(&km_world, "commits", "commit %td (%s): server %u got %u flushes",
				 commit - commits, commit->actions, i, km_sds[i].flushes);
		asked += km_sds[i].flushes;
		km_sds[i].flushes = 0;
	}
	if (fua != commit->fua_writes || (*commit->asked == '*' && asked <= 2))
		sim_fail(&km_world, "commits", "commit %td (%s): %llu FUA writes, %u flushes",
			 commit - commits, commit->actions, (unsigned long long)fua, asked);
	if (failed != (strpbrk(commit->actions, "FL") != NULL))
		sim_fail(&km_world, "commits", "commit %td (%s): %llu flushes failed",
			 commit - commits, commit->actions, (unsigned long long)failed);
	fua_before += fua;
	failed_before += failed;
}

static void next(struct sim_event *event)
{
	if (!hist_oldest(km_history) && !*action) {
		check();
		if (++commit == commits + sizeof(commits) / sizeof(commits[0])) {
			km_come_to_rest();
			return;
		}
		action = commit->actions;
	}
	if (!hist_oldest(km_history))
		act(*action++);
	sim_in(&km_world, event, POLL_NS);
}

void km_commits_start(void)
{
	static struct sim_event steps = {.fn = next};

	while (primary_of(chunk_b) == primary_of(CHUNK_A))
		chunk_b++;
	action = commit->actions;
	sim_in(&km_world, &steps, 0);
}
