// SPDX-License-Identifier: MIT
/* Retention. Manifests are forgotten before their files, so an interruption breaks no backup. */
#include <glob.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/htab.h"
#include "common/map/schedule.h"
#include "sdc/backup/backup_int.h"

/* Returns the first value that was given for @key. */
static void *remember(struct ash_htab *table, uint64_t key, void *value)
{
	if (!ash_htab_get(table, key) && ash_htab_put(table, key, value))
		abort();
	return ash_htab_get(table, key);
}

static bool is_deleted(const Pb__BackupTarget *target, const struct ash_backup *b)
{
	for (size_t i = 0; i < target->n_deletions; i++)
		if (!strcmp(target->deletions[i], b->id))
			return true;
	return false;
}

void ash_catalog_select_expired(struct ash_catalog *c, const char *system, const Pb__Backups *state,
				const Pb__BackupTarget *target)
{
	struct ash_htab of_policy = {0}, last = {0}, last_good = {0};

	for (size_t i = c->count; i-- > 0;) {
		struct ash_backup *b = &c->backups[i];
		const Pb__BackupJob *job = ASH_PB_FIND(state, jobs, policy, b->policy);

		b->expired = is_deleted(target, b);
		if (b->expired || strcmp(b->manifest.system, system) != 0)
			continue;
		if (job && job->target == target->id) {
			const struct ash_backup *newest = remember(&of_policy, b->policy, b);

			b->expired = newest->number >=
				     b->number + ash_schedule_lifetime(job->keep, job->n_keep,
								       b->number);
		}
		b->expired &= !ash_backup_is_held(target, b->id);
		for (const struct ash_backup_member *m = b->members; m < b->members + b->count;
		     m++) {
			b->expired &= remember(&last, m->volume, b) != b;
			if (!m->damaged && !m->incomplete)
				b->expired &= remember(&last_good, m->volume, b) != b;
		}
	}
	ash_htab_done(&of_policy);
	ash_htab_done(&last);
	ash_htab_done(&last_good);
}

/* Returns false if a link is missing. */
static bool flag_chain(const struct ash_catalog *c, struct ash_backup_file *file, bool expired)
{
	for (; file; file = ash_catalog_file(c, file->backing)) {
		bool *flag = expired ? &file->released : &file->needed, seen = *flag;

		*flag = true;
		if (seen || !*file->backing)
			return true;
	}
	return false;
}

/* Another system may be writing files that have no manifest yet. */
static json_t *unneeded_files(const struct ash_catalog *c, const char *system)
{
	struct ash_htab broken = {0}; /* volumes that may need files beyond a missing link */
	json_t *ids = json_array();

	for (const struct ash_backup *b = c->backups; b < c->backups + c->count; b++)
		for (struct ash_backup_member *m = b->members; m < b->members + b->count; m++)
			if (!flag_chain(c, m->file, b->expired) && !b->expired)
				remember(&broken, m->volume, m);
	for (const struct ash_backup_file *f = c->files; f < c->files + c->file_count; f++)
		if (!f->needed && !ash_htab_get(&broken, f->volume) &&
		    (f->released || !strcmp(f->system, system)))
			json_array_append_new(ids, json_string(f->snapshot));
	ash_htab_done(&broken);
	return ids;
}

/* restic exits with 0 even if the storage refuses a deletion. */
static struct ash_error forget(struct ash_repository *r, const json_t *ids)
{
	json_auto_t *left = json_object();
	struct ash_error err;
	const json_t *item;
	size_t i;

	if (!json_array_size(ids))
		return ash_error_ok();
	err = ash_restic_for_each(r, ASH_ARGS("forget"), ids);
	if (!ash_failed(&err))
		err = ash_repository_list(r);
	ASH_JSON_EACH(r->catalog.listing, i, item)
		json_object_set_new(left, ash_text_at(item, "id"), json_true());
	ASH_JSON_EACH(ids, i, item)
		if (!ash_failed(&err) && json_object_get(left, json_string_value(item)))
			err = ash_error_make(ASH_E_DENIED,
					     "the repository's storage refuses deletions");
	return ash_failed(&err) ? err : r->catalog.doubt;
}

struct ash_error ash_repository_expire(struct ash_repository *r, const char *system)
{
	const struct ash_catalog *c = &r->catalog;
	json_auto_t *manifests = json_array(), *files = unneeded_files(c, system);
	struct ash_error err = c->doubt;

	for (const struct ash_backup *b = c->backups; b < c->backups + c->count; b++)
		if (b->expired)
			json_array_append_new(manifests, json_string(b->manifest.snapshot));
	if (!ash_failed(&err))
		err = forget(r, manifests);
	return ash_failed(&err) ? err : forget(r, files);
}

/*
 * A killed restic leaves partial files in a directory, which no pruning removes. Those that predate
 * the pruning's exclusive lock have no writer.
 */
struct ash_error ash_repository_prune(struct ash_repository *r)
{
	ash_auto_restic struct ash_restic p = {0};
	char pattern[PATH_MAX];
	glob_t partial = {0};
	struct ash_error err;

	snprintf(pattern, sizeof(pattern), "%s/{data/*,index,snapshots}/*-tmp-*", r->location);
	if (*r->location == '/')
		glob(pattern, GLOB_BRACE | GLOB_NOSORT, NULL, &partial);
	err = ash_restic_run(&p, r, ASH_ARGS("prune"));
	for (size_t i = 0; i < partial.gl_pathc && !ash_failed(&err); i++)
		unlink(partial.gl_pathv[i]);
	globfree(&partial);
	return err;
}
