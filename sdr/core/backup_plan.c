// SPDX-License-Identifier: MIT
#include "sdr/core/backup_plan.h"

#include <sys/param.h>

#include "common/base/clean.h"

#define SECOND_NS 1000000000ULL
#define DOUBLINGS_MAX 9		 /* 9 minutes */
#define READING_DOUBLINGS_MAX 14 /* 5 hours, for work that may read the whole repository */

struct attempt {
	uint64_t ticket, ended_ns;
	unsigned failures;
};

static uint64_t key_of(const struct sdr_backup_work *work)
{
	return (work->policy ?: work->target) * (ASH_WORK(BACKUP) + 1) + work->kind;
}

void sdr_backup_note(struct ash_htab *attempts, const struct sdr_backup_work *work, bool failed,
		     uint64_t now_ns)
{
	struct attempt *a = ash_htab_get(attempts, key_of(work)) ?: ash_xcalloc(1, sizeof(*a));

	*a = (struct attempt){work->ticket, now_ns, failed ? a->failures + 1 : 0};
	if (ash_htab_put(attempts, key_of(work), a))
		abort();
}

void sdr_backup_forget(struct ash_htab *attempts)
{
	void *attempt;

	for (size_t at = 0; (attempt = ash_htab_next(attempts, &at, NULL));)
		free(attempt);
	ash_htab_done(attempts);
	*attempts = (struct ash_htab){0};
}

static bool is_due(const Pb__BackupTarget *t, Pb__BackupWork kind, uint64_t unix_s)
{
	const Pb__BackupTickets *tickets = ash_backup_tickets(t, kind);

	if (!t->setup->done)
		return kind == ASH_WORK(SETUP);
	if (kind == ASH_WORK(CHECK))
		return ash_backup_age_s(tickets->done_unix_s ?: t->setup->done_unix_s, unix_s) >=
		       (t->check_interval_s ?: ASH_BACKUP_CHECK_INTERVAL_S);
	if (kind == ASH_WORK(PRUNE) && ash_backup_check_prunable(t).code)
		return false;
	return tickets->wanted > tickets->done;
}

static void consider(const struct ash_htab *attempts, struct sdr_backup_work work, uint64_t now_ns,
		     struct sdr_backup_work *best)
{
	const struct attempt *a = ash_htab_get(attempts, key_of(&work));
	bool reads = work.kind == ASH_WORK(CHECK) || work.kind == ASH_WORK(VERIFICATION);
	unsigned most = reads ? READING_DOUBLINGS_MAX : DOUBLINGS_MAX;

	if (a && a->failures && a->ticket == work.ticket &&
	    now_ns < a->ended_ns + (SECOND_NS << MIN(a->failures, most)))
		return;
	work.last_ns = a ? a->ended_ns : 0;
	if (!best->target || work.last_ns < best->last_ns)
		*best = work;
}

bool sdr_backup_plan(const struct ash_htab *attempts, const Pb__Backups *state,
		     const Pb__BackupTarget *t, uint64_t unix_s, uint64_t now_ns,
		     struct sdr_backup_work *ret_work)
{
	struct sdr_backup_work best = {0};

	for (Pb__BackupWork kind = 0; kind < ASH_WORK(BACKUP); kind++)
		if (is_due(t, kind, unix_s))
			consider(attempts,
				 (struct sdr_backup_work){t->id, 0, kind,
							  ash_backup_tickets(t, kind)->wanted, 0},
				 now_ns, &best);
	for (size_t i = 0; t->setup->done && i < state->n_jobs; i++) {
		const Pb__BackupJob *job = state->jobs[i];

		if (job->target == t->id && job->group > job->tickets->done)
			consider(attempts,
				 (struct sdr_backup_work){t->id, job->policy, ASH_WORK(BACKUP),
							  job->group, 0},
				 now_ns, &best);
	}
	if (best.target)
		*ret_work = best;
	return best.target;
}
