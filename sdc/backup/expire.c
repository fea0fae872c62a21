// SPDX-License-Identifier: MIT
/* Retention. Manifests are forgotten before their files, so an interruption breaks no backup. */
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/map/schedule.h"
#include "sdc/backup/backup_int.h"

/* The newest backups that have been visited, by policy and by volume. */
struct newest {
	struct ash_htab of_policy, in_job, any, good;
};

/* Returns the first value that was given for @key. */
static void *remember(struct ash_htab *table, uint64_t key, void *value)
{
	if (!ash_htab_get(table, key) && ash_htab_put(table, key, value))
		abort();
	return ash_htab_get(table, key);
}

bool ash_deletion_matches(const char *deletion, const struct ash_backup *b,
			  const struct ash_backup_member *m)
{
	size_t length = strlen(b->id);

	return !strncmp(deletion, b->id, length) &&
	       (!deletion[length] || !strcmp(deletion + length + 1, m->name));
}

static bool is_deleted(const Pb__BackupTarget *target, const struct ash_backup *b,
		       const struct ash_backup_member *m)
{
	for (size_t i = 0; i < target->n_deletions; i++)
		if (ash_deletion_matches(target->deletions[i], b, m))
			return true;
	return false;
}

static bool has_outlived(const Pb__BackupJob *job, const struct ash_backup *b,
			 const struct ash_backup *newest)
{
	return newest->number >=
	       b->number + ash_schedule_lifetime(job->keep, job->n_keep, b->number);
}

/* While a volume of the job gets no backups, its older ones do not age. */
static bool is_retained(struct newest *n, const Pb__BackupJob *job, struct ash_backup *b,
			const struct ash_backup_member *m)
{
	const Pb__BackupVolume *v = job ? ASH_PB_FIND(job, volumes, volume, m->volume) : NULL;
	const struct ash_backup *newest = job ? remember(&n->of_policy, b->policy, b) : NULL;
	bool retained = remember(&n->any, m->volume, b) == b;

	if (!m->damaged && !m->incomplete)
		retained |= remember(&n->good, m->volume, b) == b;
	if (v && !v->deleted)
		newest = remember(&n->in_job, m->volume, b);
	return retained || !job || !has_outlived(job, b, newest);
}

void ash_catalog_select_expired(struct ash_catalog *c, const char *system, const Pb__Backups *state,
				const Pb__BackupTarget *target)
{
	struct newest n = {0};

	for (size_t i = c->count; i-- > 0;) {
		struct ash_backup *b = &c->backups[i];
		bool ages = state && !b->superseded && !strcmp(b->manifest.system, system);
		const Pb__BackupJob *job =
			ages ? ASH_PB_FIND(state, jobs, policy, b->policy) : NULL;

		if (job && job->target != target->id)
			job = NULL;
		b->expired = !b->superseded;
		for (struct ash_backup_member *m = b->members; m < b->members + b->count; m++) {
			m->expired =
				is_deleted(target, b, m) || (ages && !is_retained(&n, job, b, m) &&
							     !ash_backup_is_held(target, b->id));
			b->expired &= m->expired;
		}
	}
	ash_htab_done(&n.of_policy);
	ash_htab_done(&n.in_job);
	ash_htab_done(&n.any);
	ash_htab_done(&n.good);
}

/* The set of the file names in the chains of the expired members. */
static json_t *released_files(const struct ash_catalog *c)
{
	json_t *names = json_object();

	for (const struct ash_backup *b = c->backups; b < c->backups + c->count; b++)
		for (struct ash_backup_member *m = b->members; m < b->members + b->count; m++)
			for (const struct ash_backup_file *f = m->expired ? m->file : NULL;
			     f && !json_object_get(names, f->name);
			     f = ash_catalog_file(c, f->backing))
				json_object_set_new(names, f->name, json_true());
	return names;
}

/* Another system may be writing files that have no manifest yet. */
static json_t *unneeded_files(struct ash_catalog *c, const char *system, const json_t *released)
{
	struct ash_htab broken = {0}; /* volumes that may need files beyond a missing link */
	json_t *ids = json_array();

	ash_catalog_flag_needed(c, &broken);
	for (const struct ash_backup_file *f = c->files; f < c->files + c->file_count; f++)
		if (!f->needed && !ash_htab_get(&broken, f->volume) &&
		    (json_object_get(released, f->name) || !strcmp(f->system, system)))
			json_array_append_new(ids, json_string(f->snapshot));
	ash_htab_done(&broken);
	return ids;
}

/* restic exits with 0 even if the storage refuses a deletion. */
static struct ash_error confirm_gone(struct ash_repository *r, const json_t *ids)
{
	json_auto_t *left = json_object();
	struct ash_error err;
	const json_t *item;
	size_t i;

	if (!json_array_size(ids))
		return ash_error_ok();
	err = ash_repository_list(r);
	ASH_JSON_EACH(r->catalog.listing, i, item)
		json_object_set_new(left, ash_text_at(item, "id"), json_true());
	ASH_JSON_EACH(ids, i, item)
		if (!ash_failed(&err) && json_object_get(left, json_string_value(item)))
			err = ash_error_make(ASH_E_DENIED,
					     "the repository's storage refuses deletions");
	return ash_failed(&err) ? err : r->catalog.doubt;
}

/* restic stores the manifest's snapshot with the other tags, and then deletes the old one. */
static struct ash_error drop_members(struct ash_repository *r, const struct ash_backup *b,
				     json_t *replaced)
{
	json_auto_t *options = json_array();
	ash_auto_restic struct ash_restic p = {0};
	ash_auto_free const char **args = NULL;

	for (const struct ash_backup_member *m = b->members; m < b->members + b->count; m++)
		for (size_t i = 0; m->expired && i < 2 && m->tags[i]; i++)
			json_array_append_new(options, json_sprintf("--remove=%s", m->tags[i]));
	if (!json_array_size(options))
		return ash_error_ok();
	json_array_append_new(replaced, json_string(b->manifest.snapshot));
	args = ash_restic_arguments(ASH_ARGS("tag", b->manifest.snapshot), options, 0,
				    json_array_size(options));
	return ash_restic_run(&p, r, args);
}

static struct ash_error expire_manifests(struct ash_repository *r)
{
	json_auto_t *forgotten = json_array(), *replaced = json_array();
	const struct ash_catalog *c = &r->catalog;
	struct ash_error err = ash_error_ok();

	for (const struct ash_backup *b = c->backups; b < c->backups + c->count; b++)
		if (b->expired || b->superseded)
			json_array_append_new(forgotten, json_string(b->manifest.snapshot));
		else if (!ash_failed(&err))
			err = drop_members(r, b, replaced);
	if (!ash_failed(&err))
		err = ash_restic_for_each(r, ASH_ARGS("forget"), forgotten);
	json_array_extend(forgotten, replaced);
	return ash_failed(&err) ? err : confirm_gone(r, forgotten);
}

struct ash_error ash_repository_expire(struct ash_repository *r, const char *system)
{
	json_auto_t *released = released_files(&r->catalog), *files = NULL;
	struct ash_error err = r->catalog.doubt;

	if (!ash_failed(&err))
		err = expire_manifests(r);
	/* Any file may belong to a missing backup. */
	if (ash_failed(&err) || !ash_logbook_is_satisfied(r))
		return err;
	files = unneeded_files(&r->catalog, system, released);
	err = ash_restic_for_each(r, ASH_ARGS("forget"), files);
	return ash_failed(&err) ? err : confirm_gone(r, files);
}
