// SPDX-License-Identifier: MIT
/* ashlar backup restore */
#include <string.h>

#include "cli/backup/backup.h"
#include "cli/bench/load.h"
#include "cli/snapshot/snapshot.h"
#include "common/base/clean.h"
#include "common/base/gate.h"
#include "common/base/pb.h"
#include "common/base/real_name.h"
#include "common/base/uuid.h"

const struct cli_opt cli_backup_restore_opts[] = {
	{.name = "volume",
	 .type = CLI_TEXT,
	 .arg = "NAME",
	 .bare = true,
	 .many = true,
	 .required = true,
	 .help = "volume, by its name at the time of the backup"},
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
	{CLI_NAME_OPT("pool", "storage pool of a new volume (default: the only one)")},
	{CLI_DOMAIN("domain of the pool")},
	{.name = "skip-unreadable",
	 .type = CLI_FLAG,
	 .help = "accept a backup that has zeros in place of unreadable blocks"},
	{CLI_BACKUP_TARGET},
	{CLI_REPOSITORY},
	{0},
};

struct restore {
	const struct cli_args *args;
	const struct cli_value *names;
	struct cli_repository *source;
	const struct ash_backup *backup;
	const Pb__Map *map;
	char system[ASH_UUID_TEXT];
	struct ash_name as;
	json_t *results;
};

/* ---------------------------------------------------------------- choosing the backup */

static const struct ash_backup_member *member_named(const struct ash_backup *b, const char *name)
{
	for (size_t i = 0; i < b->count; i++)
		if (cli_backup_member_is(&b->members[i], name))
			return &b->members[i];
	return NULL;
}

static bool matches(const struct restore *r, const struct ash_backup *b)
{
	for (size_t i = 0; i < r->names->count; i++)
		if (!member_named(b, r->names->list[i]))
			return false;
	if (cli_given(r->args, "backup"))
		return !strcmp(b->id, cli_text(r->args, "backup"));
	return !cli_given(r->args, "at") || b->unix_s <= cli_number(r->args, "at");
}

/* This cluster's own backups come first. Among those of several others, only the user can choose.
 */
static struct ash_error choose(struct restore *r)
{
	const struct ash_catalog *c = &r->source->repository.catalog;
	const struct ash_backup *own = NULL, *other = NULL;
	bool several = false;

	if (ash_failed(&c->doubt) && !cli_given(r->args, "backup"))
		return ash_error_make(
			ASH_E_STATE,
			"the list of backups may lack the newest; see `ashlar backup list`, and choose one with --backup");
	for (const struct ash_backup *b = c->backups; b < c->backups + c->count; b++) {
		if (!matches(r, b))
			continue;
		if (!strcmp(b->manifest.system, r->system))
			own = b;
		several |= other && strcmp(other->manifest.system, b->manifest.system) != 0;
		other = b;
	}
	if (!own && several)
		return ash_error_make(
			ASH_E_INVALID,
			"several clusters have backups of that name; see `ashlar backup list --json`, and choose one with --backup");
	r->backup = own ?: other;
	if (r->backup)
		return ash_error_ok();
	return ash_error_make(ASH_E_NOT_FOUND,
			      "no such backup has volume \"%.100s\"%s; see `ashlar backup list`",
			      r->names->list[0], r->names->count > 1 ? " and the others" : "");
}

static const char *destination(const struct restore *r, const struct ash_backup_member *m)
{
	return *r->as.text ? r->as.text : m->name;
}

static bool is_mapped(const Pb__Map *map, const Pb__Volume *v)
{
	return ASH_PB_FIND(map, mappings, volume, v->id);
}

/* Precedes every restore, so that a mistake does not leave half of a group restored. */
static struct ash_error check_member(const struct restore *r, const struct ash_backup_member *m)
{
	const char *name = destination(r, m);
	const Pb__Volume *v = cli_volume_named(r->map, name);
	bool chosen = cli_given(r->args, "backup");

	/* A chosen one is tried, since its data may have been repaired. */
	if (m->damaged && !chosen)
		return ash_error_make(
			ASH_E_STATE,
			"backup %s of \"%s\" is damaged; see `ashlar backup list`, and choose another with --backup",
			r->backup->id, m->name);
	if (m->incomplete && !cli_given(r->args, "skip-unreadable"))
		return ash_error_make(
			ASH_E_STATE,
			"backup %s of \"%s\" is incomplete; choose another with --backup, or add --skip-unreadable",
			r->backup->id, m->name);
	if (!cli_given(r->args, "replace"))
		return v ? ash_error_make(
				   ASH_E_EXISTS,
				   "\"%s\" already exists; choose another name with --as, or overwrite its contents with --replace",
				   name)
			 : ash_error_ok();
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
	return ash_error_ok();
}

/* ---------------------------------------------------------------- settings */

static void apply_setting(const struct restore *r, const char *volume, const char *what,
			  Pb__Command__CCase c_case, void *body)
{
	struct cli_args fresh = cli_afresh(r->args);
	struct ash_error err = ash_error_ok();

	ash_pb_free(cli_change_named(&fresh, c_case, body, (char *)volume, (char *)"", &err));
	if (!ash_failed(&err))
		return;
	ash_error_wrap(&err, "volume \"%s\" did not get its %s: ", volume, what);
	cli_line(stderr, "ashlar: note: ", err.message);
}

static void restore_labels(const struct restore *r, const char *volume, json_t *labels)
{
	ash_auto_free Pb__VolumeLabel *items =
		ash_xcalloc(json_object_size(labels) + 1, sizeof(*items));
	ash_auto_free Pb__VolumeLabel **list =
		ash_xcalloc(json_object_size(labels) + 1, sizeof(*list));
	Pb__CmdVolumeLabel c = PB__CMD_VOLUME_LABEL__INIT;

	c.set = list;
	for (void *at = json_object_iter(labels); at; at = json_object_iter_next(labels, at)) {
		Pb__VolumeLabel *label = &items[c.n_set];

		pb__volume_label__init(label);
		label->key = (char *)json_object_iter_key(at);
		label->value = (char *)json_string_value(json_object_iter_value(at));
		list[c.n_set++] = label;
	}
	if (c.n_set)
		apply_setting(r, volume, "labels", PB__COMMAND__C_VOLUME_LABEL, &c);
}

/* Guests and drivers find a volume by its serial number and labels, so a copy gets neither. */
static void restore_settings(const struct restore *r, const char *volume, const json_t *settings)
{
	Pb__CmdVolumeSet seal = PB__CMD_VOLUME_SET__INIT, serial = PB__CMD_VOLUME_SET__INIT;

	seal.seal = PB__TOGGLE__TOGGLE_OFF;
	serial.serial = (char *)json_string_value(json_object_get(settings, "serial"));
	if (json_is_false(json_object_get(settings, "seal")))
		apply_setting(r, volume, "sealing setting", PB__COMMAND__C_VOLUME_SET, &seal);
	if (json_is_false(json_object_get(settings, "thin")))
		fprintf(stderr,
			"ashlar: note: \"%s\" is thin, unlike its original; for a thick volume, create one and restore with --replace\n",
			ash_name_display(volume).text);
	if (*r->as.text)
		return;
	if (serial.serial && *serial.serial)
		apply_setting(r, volume, "serial number", PB__COMMAND__C_VOLUME_SET, &serial);
	restore_labels(r, volume, json_object_get(settings, "labels"));
}

/* ---------------------------------------------------------------- the verb */

static struct ash_error restore_member(const struct restore *r, const struct ash_backup_member *m,
				       struct ash_transfer_target target)
{
	struct ash_transfer_result result = {0};
	json_auto_t *settings = NULL;
	struct ash_error err;

	target.volume = destination(r, m);
	r->source->transfer.start_ms = 0;
	err = ash_backup_restore(&r->source->repository, r->backup, m->volume, &target, &result,
				 &settings);
	cli_progress_clear();
	if (ash_failed(&err)) {
		if (json_array_size(r->results))
			ash_error_wrap(&err,
				       "only the volumes before \"%s\" were restored from %s: ",
				       m->name, r->backup->id);
		return err;
	}
	if (!target.replace)
		restore_settings(r, target.volume, settings);
	json_array_append_new(r->results,
			      json_pack("{s:s, s:o, s:b}", "volume", target.volume, "data_bytes",
					cli_json_number(result.progress.data_bytes), "incomplete",
					result.incomplete));
	if (!r->args->json)
		cli_transfer_report(r->args, &result, r->backup->id, "restored to", target.volume);
	return err;
}

/* Sets no hold if the repository is none of this cluster's targets. */
static struct ash_error hold_backup(const struct restore *r, struct ash_backup_hold **ret_hold)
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

		if (!strcmp(t->repository, repository->location))
			err = ash_backup_hold(repository->env, t->id, r->backup->id, ret_hold);
	}
	ash_pb_free(reply);
	return err;
}

static void release_backup(const struct restore *r, struct ash_backup_hold *hold)
{
	struct ash_error err = ash_backup_release(hold, r->source->repository.met_damage);

	if (ash_failed(&err))
		cli_line(stderr, "ashlar: the damage was not reported to the MDM: ", err.message);
}

static struct ash_error restore_all(struct restore *r)
{
	struct ash_backup_hold *hold = NULL;
	struct ash_transfer_target target = {0};
	struct ash_error err = cli_transfer_target(r->args, &target);

	if (r->map->system && r->map->system->uuid.len == 16)
		ash_uuid_format(r->map->system->uuid.data, r->system);
	if (!ash_failed(&err))
		err = cli_repository_open(r->source, r->args);
	if (!ash_failed(&err))
		err = choose(r);
	for (size_t i = 0; r->backup && i < r->names->count && !ash_failed(&err); i++)
		err = check_member(r, member_named(r->backup, r->names->list[i]));
	if (r->backup && !ash_failed(&err))
		err = hold_backup(r, &hold);
	for (size_t i = 0; r->backup && i < r->names->count && !ash_failed(&err); i++)
		err = restore_member(r, member_named(r->backup, r->names->list[i]), target);
	if (hold)
		release_backup(r, hold);
	return err;
}

static struct ash_error check_usage(struct restore *r)
{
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
	struct restore r = {
		.args = a, .names = cli_value(a, "volume"), .source = &source, .results = results};
	struct ash_error err = check_usage(&r);
	Pb__Reply *reply = ash_failed(&err) ? NULL : cli_query(a, "map", &err);

	if (reply) {
		r.map = reply->query->map;
		err = restore_all(&r);
	}
	ash_pb_free(reply);
	if (ash_failed(&err) || !r.backup)
		return cli_fail(a, &err);
	if (!cli_given(a, "replace"))
		fputs("ashlar: note: a new volume has no backups until it is added to a snapshot policy\n",
		      stderr);
	if (a->json)
		return cli_show_json(
			a, json_pack("{s:s, s:O}", "backup", r.backup->id, "volumes", results));
	return cli_written(a);
}
