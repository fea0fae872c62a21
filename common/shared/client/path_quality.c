// SPDX-License-Identifier: GPL-2.0-only OR MIT
/*
 * Demotion of working paths that are slow or lossy.
 *
 * Retransmissions, stalls and slow probes only ask for a round of comparison, which sends a series
 * of echoes on all paths at once. The fastest full-size echo measures delay. Echoes of one packet
 * measure loss: only a retransmission timer recovers such a packet, so a loss in either direction
 * makes the echo late, on every transport and without help from the SDS.
 *
 * A path in use that loses two rounds against another, the witness, goes on trial: its traffic
 * moves away, because that traffic may be the cause. If the path then recovers, it was busy, and is
 * excused for a while. If it stays bad for three more rounds, it is demoted.
 *
 * Other senders may keep the path full during the trial. Their queue shows in the small echoes:
 * it drains now and then, so the fastest echo is far below the median, and it overflows only when
 * it is long. A fault has neither property. A congested path is avoided like a demoted one while
 * it is worse, but is reported as busy. A queue also renews an excuse without another trial, so
 * that steady load does not move back and forth.
 */
#ifdef __KERNEL__
#include <linux/string.h>
#else
#include <string.h>
#endif

#include "common/shared/client/path_int.h"

#define FULL_ECHOES 8U
#define LOSS_ECHOES 768U /* 2% loss in one direction makes 15 of them late */
#define LATE_ENOUGH 8U
#define LATE_US 100000U /* half of TCP's minimum retransmission timeout */
#define ROUND_MS 4000U

#define SLOW_FACTOR 4U
#define SLOW_MARGIN_US 2000U
#define TRANSPORT_FACTOR 4U /* allows for the difference between RDMA and TCP */
#define RTT_MAX_US 60000000U
#define LOSSY_FACTOR 5U
#define QUEUE_MARGIN_US 2000U /* busy hosts alone delay the median echo by up to this */
#define MEDIAN_STEP_PART 16U
#define IRREGULAR_PART 1000U /* of a data connection's packets, to ask for a loss test */

#define ACCUSING_ROUNDS 2U
#define TRIAL_ROUNDS 3U
#define HEALED_ROUNDS 3U
#define EXCUSE_MS 60000U
#define BUSY_LINGER_MS 30000U /* the verdict outlasts the excuse, until the next trial */
/* HEALED_ROUNDS and EXCUSE_MS double with each repetition within FORGET_MS. */
#define DOUBLINGS_MAX 4U
#define FORGET_MS 1200000U
#define IN_USE_MS 30000U
#define QUEUE_VOTES_MAX 5U /* rounds without a queue, after which congestion is no explanation */

#define FOLLOW_UP_MS 1000U
#define TRIAL_INTERVAL_MS 4000U /* long enough for heavier senders to withdraw their load too */
#define HEALING_INTERVAL_MS 2000U
#define DEMOTED_INTERVAL_MS 8000U
/* The pause after a round doubles while rounds find nothing. Slow disks cause stalls too. */
#define PAUSE_MS 2000U
#define PAUSE_DOUBLINGS 2U
#define STALL_PAUSE_DOUBLINGS 5U
#define CALM_RESET_MS 120000U
#define FLOOR_RESET_MS                                                                             \
	300000U /* a constant delay is compared again: another path may be healed                  \
		 */

/* ------------------------------------------------------------ samples */

static bool is_slower(uint32_t rtt_us, uint32_t than_us)
{
	return rtt_us > SLOW_FACTOR * than_us && rtt_us > than_us + SLOW_MARGIN_US;
}

/* Stricter than !is_slower(), for hysteresis. */
static bool is_about_as_fast(uint32_t rtt_us, uint32_t as_us)
{
	return rtt_us <= SLOW_FACTOR / 2 * as_us + SLOW_MARGIN_US / 2;
}

/* A loss test that ran out of time, as behind a long queue. It has few echoes to lose. */
static bool is_short(const struct ash_path_sample *sample)
{
	return sample->echoes >= 4 * FULL_ECHOES && sample->echoes < LOSS_ECHOES / 2 &&
	       sample->late < LATE_ENOUGH;
}

/* One late echo is added to @than, so that a short or lucky sample proves nothing. */
static bool is_lossier(const struct ash_path_sample *sample, const struct ash_path_sample *than)
{
	return sample->late >= (is_short(sample) ? 2 : LOSSY_FACTOR) &&
	       (uint32_t)sample->late * than->echoes >=
		       LOSSY_FACTOR * (than->late + 1U) * sample->echoes;
}

static bool is_lossy(const struct ash_path_sample *sample)
{
	return sample->late >= 2 && 200U * sample->late >= sample->echoes;
}

static bool is_loss_free(const struct ash_path_sample *sample)
{
	return sample->echoes >= 4 * FULL_ECHOES && 400U * sample->late <= sample->echoes;
}

/* The witness shows how much of the variation is caused by the hosts. */
static bool has_waited(const struct ash_path_quality *q, uint32_t rtt_us)
{
	uint32_t least_us = q->sample.least_us;
	uint32_t hosts_us = q->witness.median_us - q->witness.least_us;

	if (q->earlier_least_us && q->earlier_least_us < least_us)
		least_us = q->earlier_least_us; /* this round may have begun in a burst */
	return rtt_us > least_us + least_us / 3 + 2 * hosts_us + QUEUE_MARGIN_US;
}

/* A queue that explains the charge. Few echoes meet the queue of bursts, but the lost ones do. */
static bool shows_queue(const struct ash_path_quality *q)
{
	return has_waited(q, q->sample.median_us) ||
	       (q->charge == ASH_VERDICT_LOSSY && 2 * q->sample.late_in_queue > q->sample.late);
}

/* Two transports to one address have the same delay, but not the same tolerance of congestion. */
static bool shares_link(const struct ash_path *a, const struct ash_path *b)
{
	return a->port == b->port && memcmp(a->ip, b->ip, sizeof(a->ip)) == 0;
}

/* The round-trip time that @path could have if it were as good as @other. */
static uint32_t comparable_rtt_us(const struct ash_path *path, const struct ash_path *other)
{
	if (path->transport == other->transport)
		return other->rtt_us;
	return shares_link(path, other) ? RTT_MAX_US : TRANSPORT_FACTOR * other->rtt_us;
}

static enum ash_path_verdict compare(const struct ash_path *path, const struct ash_path *other)
{
	if (is_lossier(&path->quality.sample, &other->quality.sample))
		return ASH_VERDICT_LOSSY;
	return is_slower(path->rtt_us, comparable_rtt_us(path, other)) ? ASH_VERDICT_SLOW
								       : ASH_VERDICT_NONE;
}

static bool is_alternative(const struct ash_path *other, const struct ash_path *to)
{
	return other != to && other->id && other->state == ASH_PATH_UP && other->rtt_us &&
	       other->quality.standing != ASH_STANDING_ON_TRIAL;
}

/* ------------------------------------------------------------ verdicts */

static void set_standing(struct ash_path *path, enum ash_path_standing standing, uint64_t now_ms)
{
	path->quality.standing = (uint8_t)standing;
	path->quality.streak = 0;
	path->quality.congested = false;
	if (standing == ASH_STANDING_GOOD)
		path->quality.restored_ms = now_ms;
}

/* Returns the factor for this occurrence, and counts it. */
static uint32_t escalate(uint8_t *occurrences)
{
	if (*occurrences <= DOUBLINGS_MAX)
		++*occurrences;
	return 1U << (*occurrences - 1);
}

static void excuse(struct ash_path *path, uint64_t now_ms)
{
	struct ash_path_quality *q = &path->quality;

	q->excused_until_ms = now_ms + (uint64_t)EXCUSE_MS * escalate(&q->excuses);
	set_standing(path, ASH_STANDING_GOOD, now_ms);
}

/* An excuse covers only as much as load has explained. */
static bool is_covered(const struct ash_path *path, enum ash_path_verdict charge)
{
	const struct ash_path_quality *q = &path->quality;

	if (charge == ASH_VERDICT_LOSSY)
		return is_lossy(&q->own) && !is_lossier(&q->sample, &q->own);
	return !is_slower(path->rtt_us, q->own.rtt_us);
}

static bool may_accuse(const struct ash_path *path, enum ash_path_verdict charge, uint64_t now_ms)
{
	const struct ash_path_quality *q = &path->quality;

	if (now_ms < q->excused_until_ms && is_covered(path, charge))
		return false;
	if (charge == ASH_VERDICT_LOSSY)
		return now_ms < path->heard_ms + IN_USE_MS;
	/* Without data of its own to withdraw, a sender cannot tell delay from others' load. */
	return charge == ASH_VERDICT_SLOW && now_ms < q->carried_ms + IN_USE_MS;
}

static const struct ash_path *find_witness(const struct ash_paths *set, const struct ash_path *path,
					   uint64_t now_ms)
{
	for (unsigned int i = 0; i < ASH_PATHS_MAX; i++) {
		const struct ash_path *other = &set->path[i];

		if (is_alternative(other, path) && other->quality.sample.rtt_us &&
		    may_accuse(path, compare(path, other), now_ms) && !compare(other, path))
			return other;
	}
	return NULL;
}

static void judge_good(struct ash_paths *set, struct ash_path *path, uint64_t now_ms)
{
	const struct ash_path *witness = find_witness(set, path, now_ms);
	struct ash_path_quality *q = &path->quality;

	if (!witness) {
		q->streak = 0;
		return;
	}
	q->charge = (uint8_t)compare(path, witness);
	/* Another short test would take long and add little. The trial has no queue in its way. */
	if (++q->streak < ACCUSING_ROUNDS &&
	    !(q->charge == ASH_VERDICT_LOSSY && is_short(&q->sample)))
		return;
	if (now_ms >= q->restored_ms + FORGET_MS)
		q->demotions = q->excuses = 0;
	if (q->excuses && is_covered(path, q->charge) && shows_queue(q)) {
		excuse(path, now_ms);
		return;
	}
	/* Later samples of the witness include the load that it is about to take over. */
	q->witness = witness->quality.sample;
	q->witness.rtt_us = comparable_rtt_us(path, witness);
	q->own = q->sample;
	q->queue_votes = 0;
	set_standing(path, ASH_STANDING_ON_TRIAL, now_ms);
}

/* If @path lost against a demoted path, and no good one is left, the two change places. */
static void restore_successor(struct ash_paths *set, const struct ash_path *path, uint64_t now_ms)
{
	struct ash_path *best = NULL;

	for (unsigned int i = 0; i < ASH_PATHS_MAX; i++) {
		struct ash_path *other = &set->path[i];

		if (!is_alternative(other, path))
			continue;
		if (other->quality.standing == ASH_STANDING_GOOD)
			return;
		if (!best || compare(best, other))
			best = other;
	}
	if (best)
		set_standing(best, ASH_STANDING_GOOD, now_ms);
}

static bool keeps_up(const struct ash_paths *set, const struct ash_path *path)
{
	for (unsigned int i = 0; i < ASH_PATHS_MAX; i++) {
		const struct ash_path *other = &set->path[i];

		if (is_alternative(other, path) && other->transport == path->transport &&
		    other->quality.standing == ASH_STANDING_GOOD &&
		    is_about_as_fast(path->rtt_us, other->rtt_us))
			return true;
	}
	return false;
}

/*
 * Other senders may keep the path busy. Unlike a fixed delay, their queue fluctuates, and the
 * alternative is no better once it carries this sender's load.
 */
static bool is_still_slow(const struct ash_paths *set, const struct ash_path *path)
{
	uint32_t loaded_us = path->quality.own.rtt_us;
	bool fluctuates = 4 * path->rtt_us < 3 * loaded_us || 3 * path->rtt_us > 4 * loaded_us;

	return is_slower(path->rtt_us, path->quality.witness.rtt_us) &&
	       !(fluctuates && keeps_up(set, path));
}

static void convict(struct ash_path_quality *q)
{
	q->congested = false;
	q->excuses = 0;
	q->own = q->sample;
}

static void judge_on_trial(struct ash_paths *set, struct ash_path *path, uint64_t now_ms)
{
	struct ash_path_quality *q = &path->quality;

	/* Behind the path's own queue, the charge may have rested on too few echoes. */
	if (q->charge == ASH_VERDICT_LOSSY ? is_lossy(&q->sample)
					   : is_lossier(&q->sample, &q->witness)) {
		q->charge = ASH_VERDICT_LOSSY;
	} else if (is_still_slow(set, path)) {
		q->charge = ASH_VERDICT_SLOW;
	} else {
		excuse(path, now_ms);
		return;
	}
	/* In the first round, other senders have yet to leave a faulty path. */
	q->queue_votes += q->streak && shows_queue(q);
	if (++q->streak < TRIAL_ROUNDS)
		return;
	q->excused_until_ms = 0;
	escalate(&q->demotions);
	set_standing(path, ASH_STANDING_DEMOTED, now_ms);
	/* A busy host can imitate a short queue for a round, but not a long one. */
	q->congested = q->queue_votes >= (q->charge == ASH_VERDICT_LOSSY ? TRIAL_ROUNDS - 1 : 1);
	q->queue_votes++;
	if (!q->congested)
		convict(q);
	restore_successor(set, path, now_ms);
}

static bool has_healed(const struct ash_paths *set, const struct ash_path *path)
{
	const struct ash_path_quality *q = &path->quality;

	if (q->charge == ASH_VERDICT_LOSSY)
		return is_loss_free(&q->sample);
	if (is_about_as_fast(path->rtt_us, q->witness.rtt_us))
		return true;
	/* A busy SDS delays all echoes. A busy alternative alone must not excuse this path. */
	return 2 * path->rtt_us < q->own.rtt_us && keeps_up(set, path);
}

static void judge_demoted(struct ash_paths *set, struct ash_path *path, uint64_t now_ms)
{
	struct ash_path_quality *q = &path->quality;

	q->streak = has_healed(set, path) ? q->streak + 1 : 0;
	if (q->congested && shows_queue(q))
		q->queue_votes += q->queue_votes < QUEUE_VOTES_MAX;
	else if (q->congested && !q->streak && !--q->queue_votes)
		convict(q);
	if (q->streak < HEALED_ROUNDS << (q->demotions - 1))
		return;
	if (q->congested)
		excuse(path, now_ms);
	else
		set_standing(path, ASH_STANDING_GOOD, now_ms);
}

static void judge(struct ash_paths *set, struct ash_path *path, uint64_t now_ms)
{
	if (path->quality.standing == ASH_STANDING_GOOD)
		judge_good(set, path, now_ms);
	else if (path->quality.standing == ASH_STANDING_ON_TRIAL)
		judge_on_trial(set, path, now_ms);
	else
		judge_demoted(set, path, now_ms);
}

/* A demotion is suspended while no better path works. */
static uint8_t verdict_of(const struct ash_paths *set, const struct ash_path *path)
{
	if (path->quality.congested)
		return ASH_VERDICT_BUSY;
	if (path->quality.standing != ASH_STANDING_DEMOTED)
		return path->quality.excused_until_ms ? ASH_VERDICT_BUSY : ASH_VERDICT_NONE;
	for (unsigned int i = 0; i < ASH_PATHS_MAX; i++)
		if (ash_path_is_usable(&set->path[i]) &&
		    set->path[i].quality.standing != ASH_STANDING_DEMOTED)
			return path->quality.charge;
	return ASH_VERDICT_NONE;
}

const struct ash_path *ash_paths_next_verdict(struct ash_paths *set)
{
	for (unsigned int i = 0; i < ASH_PATHS_MAX; i++) {
		struct ash_path *path = &set->path[i];
		bool was_demoted = ash_verdict_demotes(path->verdict);

		path->verdict = verdict_of(set, path);
		if (ash_verdict_demotes(path->verdict) != was_demoted && path->state == ASH_PATH_UP)
			return path;
	}
	return NULL;
}

/* ------------------------------------------------------------ rounds */

static bool can_measure(const struct ash_path *path)
{
	return path->id && path->state != ASH_PATH_DOWN;
}

/* How long after the last round the path needs another, or 0 if it needs none. */
static uint32_t follow_up_ms(const struct ash_path *path)
{
	const struct ash_path_quality *q = &path->quality;

	if (!can_measure(path) || (q->standing == ASH_STANDING_GOOD && !q->streak))
		return 0;
	if (q->standing == ASH_STANDING_DEMOTED)
		return q->streak ? HEALING_INTERVAL_MS : DEMOTED_INTERVAL_MS;
	return q->standing == ASH_STANDING_ON_TRIAL && q->streak ? TRIAL_INTERVAL_MS : FOLLOW_UP_MS;
}

uint64_t ash_quality_deadline_ms(const struct ash_paths *set)
{
	uint64_t at_ms = set->rounds.due_ms ? set->rounds.due_ms : ASH_PATH_NEVER;
	unsigned int measurable = 0;

	if (set->rounds.end_ms)
		return set->rounds.end_ms;
	for (unsigned int i = 0; i < ASH_PATHS_MAX; i++) {
		uint32_t after_ms = follow_up_ms(&set->path[i]);

		measurable += can_measure(&set->path[i]);
		if (after_ms && set->rounds.last_ms + after_ms < at_ms)
			at_ms = set->rounds.last_ms + after_ms;
	}
	return measurable > 1 ? at_ms : ASH_PATH_NEVER;
}

bool ash_paths_comparing(const struct ash_paths *set)
{
	return ash_quality_deadline_ms(set) != ASH_PATH_NEVER;
}

static void want_round(struct ash_paths *set, unsigned int doublings, uint64_t earliest_ms)
{
	struct ash_path_rounds *rounds = &set->rounds;
	uint64_t at_ms;

	for (unsigned int i = 0; i < ASH_PATHS_MAX; i++)
		if (follow_up_ms(&set->path[i]) &&
		    set->path[i].quality.standing == ASH_STANDING_ON_TRIAL)
			return; /* a trial keeps its own pace */
	if (earliest_ms >= rounds->last_ms + CALM_RESET_MS)
		rounds->calm = 0;
	at_ms = rounds->last_ms +
		(PAUSE_MS << (rounds->calm < doublings ? rounds->calm : doublings));
	if (at_ms < earliest_ms)
		at_ms = earliest_ms;
	if (!rounds->due_ms || at_ms < rounds->due_ms)
		rounds->due_ms = at_ms;
}

/* Also for a slow path, until it is convicted: the witness may be lossy, or the delay a queue. */
static bool needs_loss_test(const struct ash_path *path)
{
	const struct ash_path_quality *q = &path->quality;

	return follow_up_ms(path) && (q->charge == ASH_VERDICT_LOSSY || q->congested ||
				      q->standing != ASH_STANDING_DEMOTED);
}

static void start_round(struct ash_paths *set, uint64_t now_ms)
{
	struct ash_path_rounds *rounds = &set->rounds;

	rounds->tests_loss = rounds->loss_wanted;
	rounds->loss_wanted = false;
	rounds->due_ms = 0;
	rounds->last_ms = now_ms;
	rounds->end_ms = now_ms + ROUND_MS;
	for (unsigned int i = 0; i < ASH_PATHS_MAX; i++) {
		struct ash_path *path = &set->path[i];

		path->quality.earlier_least_us = path->quality.sample.least_us;
		path->quality.sample = (struct ash_path_sample){0};
		path->quality.in_queue = false;
		path->quality.in_round = can_measure(path);
		rounds->tests_loss |= needs_loss_test(path);
		/* A recovering path is probed each second, and must not gain extra passes. */
		if (ash_path_is_usable(path))
			path->probe_due_ms = now_ms;
	}
}

static void record_sample(struct ash_path *path, bool tests_loss)
{
	const struct ash_path_sample *sample = &path->quality.sample;

	if (!sample->rtt_us)
		return;
	path->rtt_us = sample->rtt_us;
	if (tests_loss)
		path->loss_permille = (uint16_t)(1000U * sample->late / sample->echoes);
}

static bool hints_at_loss(const struct ash_path_quality *q)
{
	return is_short(&q->sample) && q->sample.late && !is_lossy(&q->own);
}

static void end_round(struct ash_paths *set, uint64_t now_ms)
{
	struct ash_path_rounds *rounds = &set->rounds;
	/* The caller stopped probing, or was stopped itself. */
	bool interrupted = now_ms > rounds->end_ms + FOLLOW_UP_MS;
	bool found = false;

	for (unsigned int i = 0; i < ASH_PATHS_MAX; i++) {
		ash_quality_abandon_echo(&set->path[i], now_ms);
		set->path[i].quality.in_round = false;
		if (!interrupted)
			record_sample(&set->path[i], rounds->tests_loss);
	}
	for (unsigned int i = 0; i < ASH_PATHS_MAX && !interrupted; i++) {
		struct ash_path *path = &set->path[i];

		if (path->quality.sample.rtt_us)
			judge(set, path, now_ms);
		found |= follow_up_ms(path) == FOLLOW_UP_MS || hints_at_loss(&path->quality);
	}
	if (found)
		rounds->calm = 0;
	else if (rounds->calm < STALL_PAUSE_DOUBLINGS)
		rounds->calm++;
	rounds->end_ms = 0;
	rounds->last_ms = now_ms;
	if (rounds->due_ms && rounds->due_ms < now_ms + PAUSE_MS)
		rounds->due_ms = now_ms + PAUSE_MS;
}

static void expire_excuses(struct ash_paths *set, uint64_t now_ms)
{
	for (unsigned int i = 0; i < ASH_PATHS_MAX; i++)
		if (now_ms >= set->path[i].quality.excused_until_ms + BUSY_LINGER_MS)
			set->path[i].quality.excused_until_ms = 0;
}

void ash_quality_tick(struct ash_paths *set, uint64_t now_ms)
{
	expire_excuses(set, now_ms);
	if (now_ms < ash_quality_deadline_ms(set))
		return;
	if (set->rounds.end_ms)
		end_round(set, now_ms);
	else
		start_round(set, now_ms);
}

/* ------------------------------------------------------------ echoes */

static void count_echo(struct ash_path_quality *q, uint64_t rtt_us)
{
	struct ash_path_sample *sample = &q->sample;
	bool late = sample->rtt_us && rtt_us > LATE_US + 2ULL * sample->rtt_us;

	sample->echoes++;
	sample->late += late;
	sample->late_in_queue += late && q->in_queue;
}

/* The median is an estimate that takes a step towards each echo. It never falls below the least. */
static void time_small_echo(struct ash_path_quality *q, uint32_t rtt_us)
{
	struct ash_path_sample *sample = &q->sample;
	uint32_t step_us = sample->median_us / MEDIAN_STEP_PART + 1;

	if (!sample->least_us || rtt_us < sample->least_us)
		sample->least_us = rtt_us;
	/* The first echoes only find a starting point, since one of them may be late. */
	if (sample->echoes <= 2 * FULL_ECHOES || !sample->median_us)
		sample->median_us = sample->least_us;
	else if (rtt_us > sample->median_us + step_us)
		sample->median_us += step_us;
	else if (rtt_us + step_us < sample->median_us)
		sample->median_us -= step_us;
	else
		sample->median_us = rtt_us;
	q->in_queue = has_waited(q, rtt_us);
}

void ash_quality_abandon_echo(struct ash_path *path, uint64_t now_ms)
{
	struct ash_path_quality *q = &path->quality;

	if (q->echo_bytes)
		count_echo(q, 1000 * (now_ms - q->echo_sent_ms));
	q->echo_bytes = 0;
}

static void leave_round(struct ash_paths *set, struct ash_path *path, uint64_t now_ms)
{
	path->quality.in_round = false;
	for (unsigned int i = 0; i < ASH_PATHS_MAX; i++)
		if (set->path[i].quality.in_round)
			return;
	if (now_ms < set->rounds.end_ms)
		set->rounds.end_ms = now_ms;
}

/* One routine probe is too noisy for more than a request. */
static void routine_echo(struct ash_paths *set, struct ash_path *path, uint32_t rtt_us,
			 uint64_t now_ms)
{
	path->rtt_us = rtt_us;
	if (path->quality.standing != ASH_STANDING_GOOD ||
	    !may_accuse(path, ASH_VERDICT_SLOW, now_ms))
		return;
	for (unsigned int i = 0; i < ASH_PATHS_MAX; i++)
		if (is_alternative(&set->path[i], path) &&
		    is_slower(rtt_us, comparable_rtt_us(path, &set->path[i])))
			want_round(set, PAUSE_DOUBLINGS, now_ms);
}

uint32_t ash_paths_echoed(struct ash_paths *set, uint32_t id, uint32_t rtt_us, uint64_t now_ms)
{
	struct ash_path *path = ash_paths_get(set, id);
	struct ash_path_quality *q;

	if (!path)
		return 0;
	q = &path->quality;
	rtt_us = rtt_us > RTT_MAX_US ? RTT_MAX_US : rtt_us + !rtt_us;
	if (!q->in_round) {
		if (!set->rounds.end_ms)
			routine_echo(set, path, rtt_us, now_ms);
		return 0;
	}
	count_echo(q, rtt_us);
	if (q->echo_bytes == ASH_SMALL_PROBE_BYTES)
		time_small_echo(q, rtt_us);
	else if (!q->sample.rtt_us || rtt_us < q->sample.rtt_us)
		q->sample.rtt_us = rtt_us;
	q->echo_bytes = 0;
	q->echo_sent_ms = now_ms;
	if (q->sample.echoes < FULL_ECHOES)
		q->echo_bytes = ASH_PROBE_BYTES;
	else if (set->rounds.tests_loss && q->sample.echoes < LOSS_ECHOES &&
		 q->sample.late < LATE_ENOUGH)
		q->echo_bytes = ASH_SMALL_PROBE_BYTES;
	else
		leave_round(set, path, now_ms);
	return q->echo_bytes;
}

bool ash_paths_awaits_echo(const struct ash_paths *set, uint32_t id)
{
	const struct ash_path *path = &set->path[ash_path_slot(id)];

	return path->id == id && path->quality.echo_bytes;
}

/* ------------------------------------------------------------ signs from the data connections */

/* Delayed, so that the probes for the stall can first fail a path that is cut. */
void ash_paths_stalled(struct ash_paths *set, uint64_t now_ms)
{
	if (set->count < 2 || set->rounds.end_ms)
		return;
	set->rounds.loss_wanted = true;
	want_round(set, STALL_PAUSE_DOUBLINGS, now_ms + FOLLOW_UP_MS);
}

static bool has_other_address(const struct ash_paths *set, const struct ash_path *path)
{
	for (unsigned int i = 0; i < ASH_PATHS_MAX; i++)
		if (set->path[i].id && !shares_link(&set->path[i], path))
			return true;
	return false;
}

static bool latency_rose(struct ash_path_quality *q, uint32_t latency_us, uint64_t now_ms)
{
	bool rose;

	if (now_ms >= q->floor_ms + FLOOR_RESET_MS)
		q->latency_floor_us = 0;
	rose = latency_us > 2ULL * q->latency_floor_us + SLOW_MARGIN_US;
	if (rose || latency_us < q->latency_floor_us) {
		q->latency_floor_us = latency_us;
		q->floor_ms = now_ms;
	}
	return rose;
}

void ash_paths_observe(struct ash_paths *set, uint32_t id, struct ash_packet_counts packets,
		       uint32_t latency_us, uint64_t now_ms)
{
	struct ash_path *path = ash_paths_get(set, id);
	bool irregular = packets.irregular && packets.irregular >= packets.all / IRREGULAR_PART;
	bool slower;

	if (!path || set->count < 2)
		return;
	expire_excuses(set, now_ms);
	path->quality.carried_ms = now_ms;
	slower = latency_us && has_other_address(set, path) &&
		 latency_rose(&path->quality, latency_us, now_ms);
	if (set->rounds.end_ms)
		irregular = false; /* if it lasts, it is seen again */
	set->rounds.loss_wanted |= irregular;
	if (irregular || slower)
		want_round(set, PAUSE_DOUBLINGS, now_ms);
}

/* ------------------------------------------------------------ names */

const char *ash_path_verdict_text(unsigned int verdict)
{
	static const char *const names[] = {"", "busy", "slow", "packet loss"};

	return verdict <= ASH_VERDICT_LOSSY ? names[verdict] : "unknown";
}

const char *ash_path_condition_text(unsigned int state, unsigned int verdict)
{
	return state == ASH_PATH_UP && ash_verdict_demotes(verdict) ? "demoted"
								    : ash_path_state_text(state);
}

const char *ash_path_reason_text(unsigned int fault, unsigned int verdict)
{
	return fault ? ash_path_fault_text(fault) : ash_path_verdict_text(verdict);
}
