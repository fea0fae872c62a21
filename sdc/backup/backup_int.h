/* SPDX-License-Identifier: MIT */
/* What the files of sdc/backup share. */
#ifndef ASHLAR_SDC_BACKUP_BACKUP_INT_H
#define ASHLAR_SDC_BACKUP_BACKUP_INT_H

#include "sdc/backup/backup.h"
#include "sdc/transfer/child.h"
#include "sdc/transfer/pump.h"

#define ASH_ARGS(...) ((const char *const[]){__VA_ARGS__, NULL})
#define ASH_JSON_EACH json_array_foreach /* a name that clang-format treats as a loop */
#define ASH_BACKUP_FORMAT 1
#define ASH_BACKUP_SUM_BYTES 32

/* ---------------------------------------------------------------- secrets.c */

/* Overwrites the repository's secrets in @text. */
void ash_repository_redact(const struct ash_repository *r, char *text);

/* ---------------------------------------------------------------- restic.c */

#define ASH_RESTIC_FAILED 1
#define ASH_RESTIC_ID_LENGTH 64

/**
 * struct ash_restic - one process.
 * @env: for waiting on its pipes; passes its warnings on meanwhile.
 * @io_bytes, @cpu_ns: its counters when it was last reported as active.
 * @code, @output, @errors: set by its end. The code is -1 if it was killed or never ran.
 */
struct ash_restic {
	struct ash_repository *repository;
	struct ash_child child;
	struct ash_transfer_env env;
	off_t warned_bytes;
	uint64_t sampled_ns, io_bytes, cpu_ns;
	int code;
	char *output, *errors;
};

void ash_restic_done(struct ash_restic *p);
#define ash_auto_restic __attribute__((cleanup(ash_restic_done)))

/* @p must be zeroed or have ended. @input: its standard input, or -1. */
struct ash_error ash_restic_start(struct ash_restic *p, struct ash_repository *r,
				  const char *const args[], int input);
struct ash_error ash_restic_wait(struct ash_restic *p);
void ash_restic_kill(struct ash_restic *p);
/* Starts it and waits. If the repository is locked, removes stale locks and repeats it once. */
struct ash_error ash_restic_run(struct ash_restic *p, struct ash_repository *r,
				const char *const args[]);
/* The same without the output, with the strings of @ids appended in batches. */
struct ash_error ash_restic_for_each(struct ash_repository *r, const char *const args[],
				     const json_t *ids);
/* @args, followed by up to @count strings of @more from @first on. Free only the array. */
const char **ash_restic_arguments(const char *const args[], const json_t *more, size_t first,
				  size_t count);
struct ash_error ash_restic_check_version(struct ash_repository *r);
/*
 * A reader takes no lock, so data that a pruning moves seems to be missing. It lists the index
 * before it reads, and compares after a failure. The comparison consumes @before's output.
 */
struct ash_error ash_restic_list_index(struct ash_restic *p, struct ash_repository *r);
bool ash_restic_index_was_rewritten(struct ash_restic *before);

/* ---------------------------------------------------------------- file.c */

struct ash_file_sum {
	uint64_t bytes;
	char cksum[ASH_BACKUP_SUM_BYTES];
};

typedef struct ash_error ash_file_fn(void *arg, struct ash_stream_io *io);

struct ash_file_receipt {
	struct ash_file_sum sum;
	char snapshot[ASH_RESTIC_ID_LENGTH + 1];
	bool reused; /* restic has found some of the data in its index, and has not uploaded that */
};

/* Stores what @produce writes, with restic's @options, and adds to *@stored_bytes. */
struct ash_error ash_file_put(struct ash_repository *r, const json_t *options, ash_file_fn *produce,
			      void *arg, struct ash_file_receipt *ret_receipt,
			      uint64_t *stored_bytes);
/* The same for a short file that must be whole if it exists at all. */
struct ash_error ash_file_put_json(struct ash_repository *r, const json_t *options,
				   const json_t *value, uint64_t *stored_bytes);
/*
 * Has @consume read a file to its end, and compares it with its @entry in a manifest, unless that
 * is NULL. Advances @meter, which may be NULL. ASH_E_INVALID means that the file is damaged.
 */
struct ash_error ash_file_get(struct ash_repository *r, const struct ash_backup_file *file,
			      const json_t *entry, struct ash_meter *meter, ash_file_fn *consume,
			      void *arg);

/* ---------------------------------------------------------------- catalog.c */

/* Takes the output of `restic snapshots --json`. */
void ash_catalog_init(struct ash_catalog *c, json_t *listing);
void ash_catalog_done(struct ash_catalog *c);
struct ash_backup_file *ash_catalog_file(const struct ash_catalog *c, const char *name);
/* Derives `damaged` of backups and members from the files. */
void ash_catalog_assess(struct ash_catalog *c);
void ash_backup_file_name(const char *backup, uint64_t volume,
			  char ret_name[ASH_BACKUP_NAME_BYTES]);

/* ---------------------------------------------------------------- verify.c */

/*
 * Reads the newest file of @volume, an entry of a future manifest. If that is damaged, verifies and
 * repairs the repository, and fails.
 */
struct ash_error ash_file_read_back(struct ash_repository *r, json_t *volume, const char *snapshot);

/* ---------------------------------------------------------------- manifest.c */

/* Errors are those of ash_file_get(). */
struct ash_error ash_manifest_read(struct ash_repository *r, const struct ash_backup *b,
				   json_t **ret_manifest);
/* The volume's entry, if it has a valid size and at least one file; else NULL. */
json_t *ash_manifest_volume(const json_t *manifest, uint64_t volume);
/* An entry without files. */
json_t *ash_manifest_new_volume(const Pb__BackupSource *source);

static inline uint64_t ash_number_at(const json_t *object, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(object, key));
}

static inline const char *ash_text_at(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key)) ?: "";
}

#endif
