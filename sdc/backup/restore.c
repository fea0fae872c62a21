// SPDX-License-Identifier: MIT
/* Restores one volume into a temporary one, which is published once every checksum has matched. */
#include <string.h>

#include "sdc/backup/backup_int.h"
#include "sdc/backup/qcow2.h"
#include "sdc/transfer/flatten.h"
#include "sdc/transfer/target.h"

struct restore {
	struct ash_repository *repository;
	json_t *volume;
	uint64_t size_bytes;
	struct ash_flattener flattener;
};

static struct ash_error read_image(void *arg, struct ash_stream_io *in)
{
	struct restore *r = arg;

	return ash_qcow2_read(in, r->size_bytes, ash_flatten, &r->flattener);
}

static struct ash_error read_chain(void *source, struct ash_meter *meter, ash_sink_fn *sink,
				   void *arg)
{
	struct restore *r = source;
	const json_t *files = json_object_get(r->volume, "files");
	const json_t *unreadable = json_object_get(r->volume, "unreadable"), *entry;
	struct ash_error err = ash_error_ok();
	size_t i;

	meter->progress.size_bytes = 0;
	ASH_JSON_EACH(files, i, entry)
		meter->progress.size_bytes += ash_number_at(entry, "bytes");
	ASH_JSON_EACH(unreadable, i, entry)
		ash_meter_skip(meter,
			       &(struct ash_stream_extent){ash_number_at(entry, "offset"),
							   ash_number_at(entry, "bytes"), NULL});
	ash_flattener_init(&r->flattener, r->size_bytes, sink, arg);
	for (i = json_array_size(files); i-- > 0 && !ash_failed(&err);) {
		const char *name = ash_text_at(json_array_get(files, i), "name");
		const struct ash_backup_file *file =
			ash_catalog_file(&r->repository->catalog, name);

		r->flattener.oldest = !i;
		err = file ? ash_file_get(r->repository, file, json_array_get(files, i), meter,
					  read_image, r)
			   : ash_error_make(ASH_E_NOT_FOUND, "the repository lacks %.100s", name);
	}
	meter->progress.data_bytes = r->flattener.data_bytes;
	ash_flattener_done(&r->flattener);
	return err;
}

static struct ash_error restore_once(struct ash_repository *r, const struct ash_backup *b,
				     uint64_t volume, const struct ash_transfer_target *target,
				     struct ash_transfer_result *ret_result, json_t **ret_settings)
{
	json_auto_t *manifest = NULL;
	struct ash_error err = ash_manifest_read(r, b, &manifest);
	struct restore source = {.repository = r, .volume = ash_manifest_volume(manifest, volume)};
	struct ash_session s;

	if (ash_failed(&err))
		return err;
	source.size_bytes = ash_number_at(source.volume, "size_bytes");
	ash_session_begin(&s, r->env, "restore");
	s.incomplete = json_is_true(json_object_get(source.volume, "incomplete"));
	ash_target_open(&s, target, source.size_bytes);
	ash_target_fill(&s, read_chain, &source);
	ash_target_publish(&s, target, NULL);
	if (ash_session_ok(&s)) {
		*ret_result = ash_session_result(&s, "");
		*ret_settings = json_incref(source.volume);
	}
	return ash_session_end(&s);
}

static struct ash_error list_index(struct ash_restic *p, struct ash_repository *r)
{
	return ash_restic_run(p, r, ASH_ARGS("list", "index", "--no-lock"));
}

/* Backups only add index files. A pruning or repair removes some before it removes any data. */
static bool index_was_rewritten(struct ash_repository *r, char *before)
{
	ash_auto_restic struct ash_restic now = {0};

	if (list_index(&now, r).code)
		return false;
	while (before)
		if (!strstr(now.output, strsep(&before, "\n")))
			return true;
	return false;
}

/* A reader takes no lock, so data that the daemon has moved meanwhile seems to be missing. */
struct ash_error ash_backup_restore(struct ash_repository *r, const struct ash_backup *b,
				    uint64_t volume, const struct ash_transfer_target *target,
				    struct ash_transfer_result *ret_result, json_t **ret_settings)
{
	ash_auto_restic struct ash_restic before = {0};

	for (;;) {
		struct ash_error err = list_index(&before, r);

		if (ash_failed(&err))
			return err;
		err = restore_once(r, b, volume, target, ret_result, ret_settings);
		if (err.code != ASH_E_INVALID || !index_was_rewritten(r, before.output))
			return err;
		if (r->warn)
			r->warn(r->env->arg,
				"the repository was pruned during the restore, which starts again");
	}
}
