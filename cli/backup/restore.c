// SPDX-License-Identifier: MIT
/* ashlar backup restore */
#include <string.h>

#include "cli/backup/backup.h"
#include "cli/bench/load.h"
#include "cli/snapshot/snapshot.h"
#include "common/base/clean.h"
#include "common/base/gate.h"
#include "common/base/iso_time.h"
#include "common/base/pb.h"
#include "common/base/real_name.h"
#include "common/base/uuid.h"

#define DAY_S 86400

struct cli_restore {
	const struct cli_args *args;
	const struct cli_value *names; /* none with --all */
	struct cli_repository *source;
	const struct ash_backup *backup;
	const Pb__Map *map; /* from before the restore */
	char system[ASH_UUID_TEXT];
	struct ash_name as;
	json_t *results;
	struct ash_transfer_target target;
	struct ash_restore steps; /* once the backup is chosen */
};

const struct cli_opt cli_backup_restore_opts[] = {
	{.name = "volume",
	 .type = CLI_TEXT,
	 .arg = "NAME",
	 .bare = true,
	 .many = true,
	 .required = true,
	 .help = "volume, by its name at the time of the backup"},
	{.name = "all",
	 .type = CLI_FLAG,
	 .waives = true,
	 .help = "every volume of the backup, with its class, tenant and policy; repeat it to resume"},
	{.name = "backup",
	 .type = CLI_TEXT,
	 .arg = "ID",
	 .help = "backup to restore (default: the newest)"},
	{.name = "at",
	 .type = CLI_TIME,
	 .arg = "TIME",
	 .help = "the newest backup up to then: 2d (ago), 2026-12-31T18:00Z"},
	{.name = "as",
	 .type = CLI_TEXT,
	 .arg = "NAME",
	 .help = "volume to create or replace (default: the same name)"},
	{CLI_REPLACE},
	{CLI_LIKE},
	{CLI_NAME_OPT("pool", "storage pool of a new volume (default: the only one)")},
	{CLI_DOMAIN("domain of the pool")},
	{.name = "skip-unreadable",
	 .type = CLI_FLAG,
	 .help = "accept zeros in place of blocks that were unreadable or are damaged"},
	{CLI_FORCE(
		"with --all: start even if the pool seems too small, or a tenant's name was reused")},
	{CLI_BACKUP_TARGET},
	{CLI_REPOSITORY},
	{0},
};

/* ---------------------------------------------------------------- choosing the backup */

static const struct ash_backup_member *member_named(const struct ash_backup *b, const char *name)
{
	for (size_t i = 0; i < b->count; i++)
		if (cli_backup_member_is(&b->members[i], name))
			return &b->members[i];
	return NULL;
}

/* A date includes that day. */
static uint64_t latest_unix_s(const struct cli_args *a)
{
	const char *text = cli_text(a, "at");

	return cli_number(a, "at") + (strchr(text, '-') && !strchr(text, ':') ? DAY_S - 1 : 0);
}

static bool has_volumes(const struct cli_restore *r, const struct ash_backup *b)
{
	for (size_t i = 0; i < r->names->count; i++)
		if (!member_named(b, r->names->list[i]))
			return false;
	return true;
}

static bool matches(const struct cli_restore *r, const struct ash_backup *b)
{
	if (!has_volumes(r, b))
		return false;
	if (cli_given(r->args, "backup"))
		return !strcmp(b->id, cli_text(r->args, "backup"));
	return !cli_given(r->args, "at") || b->unix_s <= latest_unix_s(r->args);
}

static bool is_own(const struct cli_restore *r, const struct ash_backup *b)
{
	return !strcmp(b->manifest.system, r->system);
}

/* The newest backup of one policy would pass for all. */
static struct ash_error check_only_policy(const struct cli_restore *r)
{
	const struct ash_catalog *c = &r->source->repository.catalog;

	for (const struct ash_backup *b = c->backups; b < c->backups + c->count; b++)
		if (b->policy != r->backup->policy ||
		    strcmp(b->manifest.system, r->backup->manifest.system) != 0)
			return ash_error_make(
				ASH_E_INVALID,
				"the repository has backups of several policies; see `ashlar backup list`, and restore one of each with --backup");
	return ash_error_ok();
}

static struct ash_error nothing_matches(const struct cli_restore *r)
{
	const struct ash_catalog *c = &r->source->repository.catalog;
	char volumes[140] = "", time[ASH_ISO_TIME_TEXT];
	const struct ash_backup *oldest = NULL;

	if (r->names->count)
		snprintf(volumes, sizeof(volumes), "volume \"%.100s\"%s", r->names->list[0],
			 r->names->count > 1 ? " and the others" : "");
	for (const struct ash_backup *b = c->backups; b < c->backups + c->count; b++)
		if (!b->superseded && has_volumes(r, b) && (!oldest || b->unix_s < oldest->unix_s))
			oldest = b;
	if (oldest && !cli_given(r->args, "backup") && ash_iso_time(oldest->unix_s, time))
		return ash_error_make(
			ASH_E_NOT_FOUND,
			"every backup%s%s is newer than --at %.40s: the oldest is from %s; see `ashlar backup list`",
			*volumes ? " of " : "", volumes, cli_text(r->args, "at"), time);
	if (!*volumes)
		return ash_error_make(ASH_E_NOT_FOUND,
				      "there is no such backup; see `ashlar backup list`");
	return ash_error_make(ASH_E_NOT_FOUND, "no such backup has %s; see `ashlar backup list`",
			      volumes);
}

/* This cluster's own backups come first. Among those of several others, only the user can choose.
 */
static struct ash_error choose(struct cli_restore *r)
{
	const struct ash_catalog *c = &r->source->repository.catalog;
	const struct ash_backup *own = NULL, *other = NULL;
	bool several = false, shared = false;

	if (ash_failed(&c->doubt) && !cli_given(r->args, "backup"))
		return ash_error_make(
			ASH_E_STATE,
			"the list of backups may lack the newest; see `ashlar backup list`, and choose one with --backup");
	for (const struct ash_backup *b = c->backups; b < c->backups + c->count; b++) {
		shared |= is_own(r, b);
		if (b->superseded || !matches(r, b))
			continue;
		if (is_own(r, b))
			own = b;
		several |= other && strcmp(other->manifest.system, b->manifest.system) != 0;
		other = b;
	}
	if (!own && several)
		return ash_error_make(
			ASH_E_INVALID,
			"several clusters have backups of that name; see `ashlar backup list`, and choose one with --backup");
	if (!own && other && shared && !cli_given(r->args, "backup"))
		return ash_error_make(
			ASH_E_STATE,
			"only another cluster has such a backup; to use it anyway, add --backup %s",
			other->id);
	r->backup = own ?: other;
	if (r->backup)
		return r->names->count || cli_given(r->args, "backup") ? ash_error_ok()
								       : check_only_policy(r);
	return nothing_matches(r);
}

/* Both clusters may have the default name, so only their ids tell them apart. */
static void note_other_cluster(const struct cli_restore *r)
{
	const char *name = r->backup->system_name;
	char text[200];

	snprintf(text, sizeof(text), "%.64s%swith id %.36s; this cluster has id %s", name,
		 *name ? ", " : "", r->backup->manifest.system, r->system);
	cli_line(stderr, "ashlar: note: the backup is from another cluster, ", text);
}

static const char *destination(const struct cli_restore *r, const struct ash_backup_member *m)
{
	return *r->as.text ? r->as.text : m->name;
}

static bool is_mapped(const Pb__Map *map, const Pb__Volume *v)
{
	return ASH_PB_FIND(map, mappings, volume, v->id);
}

/* False if the backup does not record the owner, and its volume is gone. */
static bool find_owner(const struct cli_restore *r, const struct ash_backup *b,
		       const struct ash_backup_member *m, uint64_t *ret_tenant)
{
	const Pb__Volume *same = is_own(r, b) ? ASH_PB_FIND(r->map, volumes, id, m->volume) : NULL;

	*ret_tenant = same ? same->tenant_id : m->tenant_id;
	return same || (m->vtree && (is_own(r, b) || !m->tenant_id));
}

/* The tenant may have been renamed or deleted since, and its name reused. */
static void advise_assignment(const struct cli_restore *r, const struct ash_backup_member *m,
			      const char *volume)
{
	const char *name = m->tenant_id ? m->tenant : NULL;
	const Pb__Tenant *tenant;
	uint64_t id = 0;

	if (is_own(r, r->backup)) {
		find_owner(r, r->backup, m, &id);
		tenant = ASH_PB_FIND(r->map, tenants, id, id);
		name = tenant ? tenant->name : NULL;
	}
	if (name)
		fprintf(stderr,
			"ashlar: note: the new volume belongs to the operator; to return it, run `ashlar tenant assign %s --volume %s`\n",
			name, volume);
}

static bool has_namesake_of_another_owner(const struct cli_restore *r,
					  const struct ash_backup_member *m)
{
	const struct ash_catalog *c = &r->source->repository.catalog;

	for (const struct ash_backup *b = c->backups; m->vtree && b < c->backups + c->count; b++) {
		const struct ash_backup_member *other = member_named(b, m->name);

		if (other && other->vtree && other->volume != m->volume &&
		    other->tenant_id != m->tenant_id &&
		    !strcmp(b->manifest.system, r->backup->manifest.system))
			return true;
	}
	return false;
}

/* A name may outlive its volume, and pass to another tenant. @v is to be replaced, or NULL. */
static struct ash_error check_owner(const struct cli_restore *r, const struct ash_backup_member *m,
				    const Pb__Volume *v)
{
	uint64_t tenant = 0;
	bool known = find_owner(r, r->backup, m, &tenant);

	if (v && (known ? tenant != v->tenant_id : v->tenant_id != 0))
		return ash_error_make(
			ASH_E_STATE,
			"the backup of \"%s\" %s another owner than volume \"%s\"; see `ashlar backup list`, and to use it anyway, add --backup %s",
			m->name, known ? "has" : "may have", v->name, r->backup->id);
	if (!v && has_namesake_of_another_owner(r, m))
		return ash_error_make(
			ASH_E_INVALID,
			"several owners have had a volume \"%s\"; see `ashlar backup list`, and choose one with --backup",
			m->name);
	return ash_error_ok();
}

/* Precedes every restore, so that a mistake does not leave half of a group restored. */
static struct ash_error check_member(const struct cli_restore *r, const struct ash_backup_member *m)
{
	const char *name = destination(r, m);
	const Pb__Volume *v = cli_volume_named(r->map, name);
	bool chosen = cli_given(r->args, "backup");
	struct ash_error err = ash_restore_check(&r->steps, m, &r->target, chosen);

	if (ash_failed(&err))
		return err;
	if (!cli_given(r->args, "replace"))
		return v ? ash_error_make(
				   ASH_E_EXISTS,
				   "\"%s\" already exists; choose another name with --as, or overwrite its contents with --replace",
				   name)
		       : chosen ? ash_error_ok()
				: check_owner(r, m, NULL);
	if (!v)
		return ash_error_make(ASH_E_NOT_FOUND, "there is no volume \"%s\" to replace",
				      name);
	if (is_mapped(r->map, v))
		return ash_error_make(
			ASH_E_IN_USE,
			"volume \"%s\" is mapped; unmap it first, or suspend its publication",
			name);
	if (!chosen && !*r->as.text &&
	    (v->id != m->volume || strcmp(r->backup->manifest.system, r->system) != 0))
		return ash_error_make(
			ASH_E_STATE,
			"the backup is of another volume that was named \"%s\"; to use it anyway, add --backup %s",
			name, r->backup->id);
	return chosen ? ash_error_ok() : check_owner(r, m, v);
}

/* ---------------------------------------------------------------- the verb */

static void note(void *arg, const char *text)
{
	cli_line(stderr, "ashlar: note: ", text);
}

static void report_creation(void *arg, const char *noun, const char *name)
{
	const struct cli_restore *r = arg;

	if (!r->args->json)
		fprintf(r->args->out, "%s \"%s\" created\n", noun, ash_name_display(name).text);
}

static void report_begin(void *arg, const struct ash_backup_member *m, size_t index)
{
	const struct cli_restore *r = arg;

	r->source->transfer.start_ms = 0;
	fprintf(stderr, "ashlar: volume %zu of %zu: \"%s\"\n", index + 1, r->backup->count,
		ash_name_display(m->name).text);
}

static void report_data(void *arg, const struct ash_backup_member *m,
			const struct ash_transfer_result *result)
{
	const struct cli_restore *r = arg;

	cli_progress_clear();
	json_array_append_new(r->results,
			      json_pack("{s:s, s:o, s:b}", "volume", destination(r, m),
					"data_bytes", cli_json_number(result->progress.data_bytes),
					"incomplete", result->incomplete));
	if (!r->args->json)
		cli_transfer_report(r->args, result, r->backup->id, "restored to",
				    destination(r, m));
}

static struct ash_error restore_whole(struct cli_restore *r)
{
	struct ash_error err =
		ash_restore_whole(&r->steps, r->target, cli_given(r->args, "backup"));

	cli_progress_clear();
	if (r->steps.unfinished)
		ash_error_wrap(
			&err,
			"the restore is unfinished, and resumes if you repeat it with --backup %s: ",
			r->backup->id);
	return err;
}

static struct ash_error restore_member(const struct cli_restore *r,
				       const struct ash_backup_member *m,
				       const struct ash_backup_member *relative)
{
	struct ash_transfer_target target = r->target;
	struct ash_transfer_result result = {0};
	json_auto_t *settings = NULL;
	struct ash_error err;

	target.volume = destination(r, m);
	if (relative && !target.like && !target.replace)
		target.like = relative->name;
	r->source->transfer.start_ms = 0;
	err = ash_backup_restore(&r->source->repository, r->backup, m->volume, &target, &result,
				 &settings);
	cli_progress_clear();
	if (!ash_failed(&err))
		report_data(r->steps.arg, m, &result);
	if (ash_failed(&err) && json_array_size(r->results))
		ash_error_wrap(&err,
			       "only the volumes before \"%s\" were restored from %s: ", m->name,
			       r->backup->id);
	if (ash_failed(&err) || target.replace)
		return err;
	ash_restore_settings(&r->steps, target.volume, settings, *r->as.text);
	advise_assignment(r, m, target.volume);
	return err;
}

static struct ash_error restore_named(const struct cli_restore *r)
{
	ash_auto_free const struct ash_backup_member **members =
		ash_xcalloc(r->names->count, sizeof(*members));
	struct ash_error err = ash_error_ok();

	for (size_t i = 0; i < r->names->count && !ash_failed(&err); i++) {
		members[i] = member_named(r->backup, r->names->list[i]);
		err = restore_member(r, members[i], ash_restore_relative(&r->steps, members, i));
	}
	return err;
}

/* Sets no hold if the repository is none of this cluster's targets. */
static struct ash_error hold_backup(const struct cli_restore *r, struct ash_backup_hold **ret_hold)
{
	const struct ash_repository *repository = &r->source->repository;
	struct cli_args fresh = cli_afresh(r->args);
	struct ash_error err = ash_error_ok();
	Pb__Reply *reply;

	if (!r->map->system || !ash_gate_has(ASH_GATE_OF(r->map->system), ASH_GATE_BACKUPS))
		return err;
	reply = cli_backup_query(&fresh, &err);
	for (size_t i = 0; reply && i < reply->query->n_backup_targets; i++) {
		const Pb__BackupTarget *t = reply->query->backup_targets[i];

		if (ash_backup_same_repository(t->repository, repository->location))
			err = ash_backup_hold(repository->env, t->id, r->backup->id, ret_hold);
	}
	ash_pb_free(reply);
	return err;
}

static void release_backup(const struct cli_restore *r, struct ash_backup_hold *hold)
{
	struct ash_error err = ash_backup_release(hold, r->source->repository.met_damage);

	if (ash_failed(&err))
		cli_line(stderr, "ashlar: the damage was not reported to the MDM: ", err.message);
}

static struct ash_error restore(struct cli_restore *r)
{
	struct ash_backup_hold *hold = NULL;
	struct ash_error err = cli_transfer_target(r->args, &r->target);

	if (r->map->system && r->map->system->uuid.len == 16)
		ash_uuid_format(r->map->system->uuid.data, r->system);
	if (!ash_failed(&err))
		err = cli_repository_open(r->source, r->args);
	if (!ash_failed(&err))
		err = choose(r);
	r->steps =
		(struct ash_restore){.repository = &r->source->repository,
				     .backup = r->backup,
				     .map = r->map,
				     .backup_target = r->source->target ? r->source->target->id : 0,
				     .force = cli_given(r->args, "force"),
				     .note = note,
				     .created = report_creation,
				     .begin = report_begin,
				     .done = report_data,
				     .arg = r};
	for (size_t i = 0; r->backup && i < r->names->count && !ash_failed(&err); i++)
		err = check_member(r, member_named(r->backup, r->names->list[i]));
	if (r->backup && !ash_failed(&err) && !is_own(r, r->backup))
		note_other_cluster(r);
	if (r->backup && !ash_failed(&err))
		err = hold_backup(r, &hold);
	if (r->backup && !ash_failed(&err))
		err = r->names->count ? restore_named(r) : restore_whole(r);
	if (hold)
		release_backup(r, hold);
	return err;
}

static struct ash_error check_usage(struct cli_restore *r)
{
	bool whole = cli_given(r->args, "all");

	if (whole && (r->names->count || cli_given(r->args, "as") ||
		      cli_given(r->args, "replace") || cli_given(r->args, "like")))
		return ash_error_make(ASH_E_USAGE,
				      "--all takes no volume, --as, --replace or --like");
	if (!whole && cli_given(r->args, "force"))
		return ash_error_make(ASH_E_USAGE, "--force needs --all");
	if (cli_given(r->args, "backup") && cli_given(r->args, "at"))
		return ash_error_make(ASH_E_USAGE, "give either --backup or --at");
	if (cli_given(r->args, "as") && r->names->count > 1)
		return ash_error_make(ASH_E_USAGE,
				      "--as takes one volume; restore each with the same --backup");
	if (cli_given(r->args, "as") && !ash_name_from_display(cli_text(r->args, "as"), &r->as))
		return ash_error_make(ASH_E_USAGE, "--as: not a valid volume name");
	return ash_error_ok();
}

int cli_backup_restore(const struct cli_args *a)
{
	cli_auto_repository struct cli_repository source = {0};
	json_auto_t *results = json_array();
	struct cli_restore r = {
		.args = a, .names = cli_value(a, "volume"), .source = &source, .results = results};
	struct ash_error err = check_usage(&r);
	Pb__Reply *reply = ash_failed(&err) ? NULL : cli_query(a, "map", &err);

	if (reply) {
		r.map = reply->query->map;
		err = restore(&r);
	}
	ash_pb_free(reply);
	if (ash_failed(&err) || !r.backup)
		return cli_fail(a, &err);
	if (!cli_given(a, "replace") && r.names->count)
		fputs("ashlar: note: a new volume has no backups until it is added to a snapshot policy\n",
		      stderr);
	if (a->json)
		return cli_show_json(
			a, json_pack("{s:s, s:O}", "backup", r.backup->id, "volumes", results));
	return cli_written(a);
}
