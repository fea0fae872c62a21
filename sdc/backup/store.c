// SPDX-License-Identifier: MIT
/* Stores a consistency group: a qcow2 file for each volume, and then the manifest. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>
#include <time.h>

#include "sdc/backup/backup_int.h"
#include "sdc/backup/qcow2.h"

#define INCREMENTS_MAX 30
#define STAGGER 8 /* chains of different lengths spread a group's full backups over the runs */
#define UNREADABLE_RANGES_MAX 10000
#define ADD_OPTION(options, ...) json_array_append_new(options, json_sprintf(__VA_ARGS__))

struct store {
	struct ash_repository *repository;
	const struct ash_backup_request *request;
	struct ash_backup_result result;
	struct ash_transfer_env env;
	uint64_t size_bytes, done_bytes; /* of all volumes, and of the stored ones */
	json_t *previous;		 /* the manifest of the base; may be NULL */
	/* Of the current volume. */
	json_t *entry;
	struct ash_volume *open[2];
	struct ash_qcow2 image;
	struct ash_stream_io *out;
};

static bool cancelled(void *arg)
{
	const struct store *s = arg;

	return ash_io_status(s->repository->env, "", 0).code;
}

static void progress(void *arg, const struct ash_transfer_progress *of_volume)
{
	const struct store *s = arg;
	const struct ash_transfer_env *env = s->repository->env;
	const struct ash_transfer_progress total = {
		.size_bytes = s->size_bytes, .done_bytes = s->done_bytes + of_volume->done_bytes};

	if (env->progress)
		env->progress(env->arg, &total);
}

static void note_unreadable(void *arg, uint64_t offset, uint64_t bytes)
{
	const struct store *s = arg;
	json_t *ranges = json_object_get(s->entry, "unreadable");

	json_object_set_new(s->entry, "incomplete", json_true());
	if (json_array_size(ranges) < UNREADABLE_RANGES_MAX)
		json_array_append_new(ranges, json_pack("{s:I, s:I}", "offset", (json_int_t)offset,
							"bytes", (json_int_t)bytes));
}

static struct ash_error note_change(void *arg, uint64_t offset, const struct ash_change *change)
{
	struct store *s = arg;

	progress(s, &(struct ash_transfer_progress){0});
	return ash_qcow2_add(&s->image, offset, change);
}

static struct ash_error write_data(void *arg, const struct ash_stream_extent *extent)
{
	struct store *s = arg;

	return ash_io_status(&s->env, "upload",
			     ash_stream_io_put(s->out, extent->data, extent->bytes));
}

static struct ash_error write_image(void *arg, struct ash_stream_io *out)
{
	struct store *s = arg;
	struct ash_meter meter = {.env = &s->env};
	struct ash_error err =
		ash_io_status(&s->env, "upload", ash_qcow2_write_tables(&s->image, out));
	struct ash_pump *pump = ash_pump_new_reader(s->open[0], &meter, write_data, s);
	struct ash_stream_extent extent = {0};

	s->out = out;
	while (!ash_failed(&err) && ash_qcow2_next_data(&s->image, &extent))
		err = ash_pump_read(pump, &extent);
	return ash_pump_finish(pump, &err);
}

/* The files that an increment would build on, or NULL if the volume needs a full backup. */
static json_t *usable_chain(const struct store *s, const Pb__BackupSource *source, size_t index)
{
	const json_t *base = ash_manifest_volume(s->previous, source->volume);
	json_t *files = json_object_get(base, "files"), *entry;
	uint64_t increment_bytes = 0;
	size_t i;

	if (!base || !source->base_snapshot ||
	    ash_number_at(base, "snapshot") != source->base_snapshot ||
	    !json_is_false(json_object_get(base, "incomplete")) ||
	    json_array_size(files) > INCREMENTS_MAX - index % STAGGER)
		return NULL;
	ASH_JSON_EACH(files, i, entry) {
		const struct ash_backup_file *file =
			ash_catalog_file(&s->repository->catalog, ash_text_at(entry, "name"));

		if (!file || file->damaged)
			return NULL;
		increment_bytes += i ? ash_number_at(entry, "bytes") : 0;
	}
	return increment_bytes > ash_number_at(json_array_get(files, 0), "bytes") ? NULL : files;
}

static json_t *options_for(const struct store *s, const char *name)
{
	json_t *options = json_array();

	ADD_OPTION(options, "--stdin-filename=%s", name);
	ADD_OPTION(options, "--host=%s", s->request->system);
	ADD_OPTION(options, "--tag=ashlar=%d,backup=%s", ASH_BACKUP_FORMAT, s->result.id);
	return options;
}

static struct ash_error store_volume(struct store *s, const Pb__BackupSource *source, json_t *chain)
{
	const char *backing =
		chain ? ash_text_at(json_array_get(chain, json_array_size(chain) - 1), "name")
		      : NULL;
	const uint64_t ids[2] = {source->reader, chain ? source->base_reader : 0};
	struct ash_error err = s->request->open(s->repository->env->arg, ids, s->open);
	const struct ash_delta delta = {s->open[0], s->open[1], source->size, 0};
	json_t *files = json_object_get(s->entry, "files");
	char name[ASH_BACKUP_NAME_BYTES];
	struct ash_file_receipt receipt = {0};
	json_auto_t *options = NULL;

	ash_backup_file_name(s->result.id, source->volume, name);
	options = options_for(s, name);
	ADD_OPTION(options, "--tag=volume=%" PRIu64 ",name=%s", source->volume, source->name);
	if (chain) {
		ADD_OPTION(options, "--tag=backing=%s", backing);
		json_array_extend(files, chain);
	}
	ash_qcow2_init(&s->image, source->size, backing);
	if (!ash_failed(&err))
		err = ash_delta_walk(&delta, &s->env, note_change, s);
	if (!ash_failed(&err))
		err = ash_file_put(s->repository, options, write_image, s, &receipt,
				   &s->result.stored_bytes);
	ash_qcow2_done(&s->image);
	json_array_append_new(files,
			      json_pack("{s:s, s:I, s:s}", "name", name, "bytes",
					(json_int_t)receipt.sum.bytes, "cksum", receipt.sum.cksum));
	/* restic reuses stored data without reading it, so the file may have inherited damage. */
	if (!ash_failed(&err) && receipt.reused)
		err = ash_file_read_back(s->repository, s->entry, receipt.snapshot);
	s->done_bytes += source->size;
	if (ash_failed(&err))
		ash_error_wrap(&err, "volume \"%s\": ", source->name);
	return err;
}

static bool is_of_job(const struct ash_backup *b, const struct ash_backup_request *request)
{
	return b->policy == request->job->policy && !strcmp(b->manifest.system, request->system);
}

static struct ash_error store_manifest(struct store *s, json_t *volumes)
{
	const struct ash_catalog *c = &s->repository->catalog;
	const Pb__BackupJob *job = s->request->job;
	json_auto_t *manifest = json_pack(
		"{s:i, s:s, s:s, s:s, s:s, s:I, s:O}", "format", ASH_BACKUP_FORMAT, "id",
		s->result.id, "system", s->request->system, "system_name", s->request->system_name,
		"policy", job->name, "unix_s", (json_int_t)job->run->unix_s, "volumes", volumes);
	char name[ASH_BACKUP_NAME_BYTES];
	json_auto_t *options = NULL;
	uint64_t number = 0;

	for (size_t i = 0; i < c->count; i++)
		if (is_of_job(&c->backups[i], s->request))
			number = MAX(number, c->backups[i].number + 1);
	snprintf(name, sizeof(name), "%s.json", s->result.id);
	options = options_for(s, name);
	ADD_OPTION(options, "--tag=manifest,policy=%" PRIu64 ",policy-name=%s", job->policy,
		   job->name);
	ADD_OPTION(options, "--tag=group=%" PRIu64 ",number=%" PRIu64 ",time=%" PRIu64,
		   job->run->group, number, job->run->unix_s);
	for (size_t i = 0; i < job->run->n_sources; i++) {
		const Pb__BackupSource *source = job->run->sources[i];
		const json_t *incomplete =
			json_object_get(json_array_get(volumes, i), "incomplete");

		ADD_OPTION(options, "--tag=member=%" PRIu64 ":%" PRIu64 ":%d:%s", source->volume,
			   source->size, json_is_true(incomplete), source->name);
	}
	return ash_file_put_json(s->repository, options, manifest, &s->result.stored_bytes);
}

/* Each attempt has its own id, so no manifest names a file that an interruption has truncated. */
static struct ash_error choose_id(uint64_t unix_s, char ret_id[ASH_BACKUP_ID_BYTES])
{
	time_t taken = (time_t)unix_s;
	uint32_t suffix;
	char stamp[17];
	struct tm tm;

	if (getentropy(&suffix, sizeof(suffix)) || !gmtime_r(&taken, &tm) ||
	    !strftime(stamp, sizeof(stamp), "%Y%m%dT%H%M%SZ", &tm))
		return ash_error_make(ASH_E_INTERNAL, "cannot name the backup: %s",
				      strerror(errno));
	snprintf(ret_id, ASH_BACKUP_ID_BYTES, "%s-%08" PRIx32, stamp, suffix);
	return ash_error_ok();
}

static struct ash_error prepare(struct store *s)
{
	struct ash_repository *r = s->repository;
	const Pb__BackupJob *job = s->request->job;
	const struct ash_backup *base = ash_catalog_backup(&r->catalog, job->backup);
	ash_auto_restic struct ash_restic p = {0};
	struct ash_error err = ash_restic_run(&p, r, ASH_ARGS("unlock"));
	json_auto_t *probe = NULL;

	for (size_t i = 0; i < job->run->n_sources; i++)
		s->size_bytes += job->run->sources[i]->size;
	if (!ash_failed(&err) && base && !base->manifest.damaged)
		err = ash_manifest_read(r, base, &s->previous);
	else if (!ash_failed(&err) && r->catalog.count)
		err = ash_manifest_read(r, &r->catalog.backups[r->catalog.count - 1], &probe);
	/* restic's cache hides a damaged index from the backup, but nobody could restore that. */
	if (err.code == ASH_E_INVALID)
		err = ash_restic_run(&p, r, ASH_ARGS("repair", "index", "--no-cache"));
	return ash_failed(&err) ? err : choose_id(job->run->unix_s, s->result.id);
}

static struct ash_error store_group(struct store *s)
{
	const Pb__BackupRun *run = s->request->job->run;
	json_auto_t *volumes = json_array();
	struct ash_error err = prepare(s);

	for (size_t i = 0; i < run->n_sources && !ash_failed(&err); i++) {
		s->entry = ash_manifest_new_volume(run->sources[i]);
		if (json_array_append_new(volumes, s->entry))
			return ash_error_make(ASH_E_INTERNAL, "cannot describe volume \"%s\"",
					      run->sources[i]->name);
		err = store_volume(s, run->sources[i], usable_chain(s, run->sources[i], i));
	}
	if (!ash_failed(&err))
		err = s->request->confirm(s->repository->env->arg);
	if (!ash_failed(&err))
		err = store_manifest(s, volumes);
	return ash_failed(&err) ? err : ash_repository_list(s->repository);
}

static struct ash_backup *find_stored(const struct ash_catalog *c,
				      const struct ash_backup_request *request)
{
	const Pb__BackupRun *run = request->job->run;

	for (struct ash_backup *b = c->backups; b < c->backups + c->count; b++)
		if (is_of_job(b, request) && b->group == run->group && b->unix_s == run->unix_s &&
		    !b->damaged)
			return b;
	return NULL;
}

struct ash_error ash_backup_store(struct ash_repository *r,
				  const struct ash_backup_request *request,
				  struct ash_backup_result *ret_result)
{
	struct store s = {.repository = r, .request = request};
	struct ash_error err = ash_error_ok();
	const struct ash_backup *stored;

	s.env = (struct ash_transfer_env){.cancelled = cancelled,
					  .progress = progress,
					  .unreadable = note_unreadable,
					  .arg = &s};
	if (!find_stored(&r->catalog, request))
		err = store_group(&s);
	json_decref(s.previous);
	if (ash_failed(&err))
		return err;
	stored = find_stored(&r->catalog, request);
	if (!stored)
		return ash_error_make(ASH_E_STATE,
				      "a file of the new backup is missing from the repository");
	memcpy(s.result.id, stored->id, sizeof(s.result.id));
	*ret_result = s.result;
	return err;
}
