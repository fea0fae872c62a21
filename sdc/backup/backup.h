/* SPDX-License-Identifier: MIT */
/*
 * Volume backups as qcow2 chains in a restic repository; see docs/internals/backups.md. Every call
 * blocks, and can be cancelled through the repository's env. A repository is for one thread.
 */
#ifndef ASHLAR_SDC_BACKUP_BACKUP_H
#define ASHLAR_SDC_BACKUP_BACKUP_H

#include <jansson.h>

#include "common/map/backups/backup.h"
#include "sdc/transfer/transfer.h"

#define ASH_BACKUP_NAME_BYTES 64 /* of a file */
#define ASH_BACKUP_SETTINGS_MAX 16

/* A restic snapshot, which has one file. Its strings belong to the catalog. */
struct ash_backup_file {
	const char *name, *snapshot, *system;
	const char *backing; /* "" unless it is an increment */
	uint64_t volume;     /* 0 for a manifest */
	uint64_t bytes;
	bool marked;  /* as damaged, in the repository */
	bool damaged; /* the same, or the result of a verification */
	bool verified, needed, released;
};

struct ash_backup_member {
	uint64_t volume, size_bytes;
	const char *name;
	struct ash_backup_file *file; /* the newest of its chain; NULL if that is missing */
	bool incomplete, damaged;
};

/* The snapshots of one consistency group. @number counts the policy's backups from 0. */
struct ash_backup {
	struct ash_backup_file manifest;
	const char *id, *policy_name;
	uint64_t policy, group, number, unix_s;
	struct ash_backup_member *members;
	size_t count;
	bool damaged; /* any member is */
	bool expired;
};

/**
 * struct ash_catalog - what a repository has.
 * @backups: by system, and within one oldest first.
 * @files: the qcow2 files, by name.
 * @doubt: why the lists may lack something; code 0 if they are complete.
 */
struct ash_catalog {
	json_t *listing;
	struct ash_backup *backups;
	struct ash_backup_file *files;
	size_t count, file_count;
	struct ash_error doubt;
};

/**
 * struct ash_repository - the caller sets the members up to @active, and zeroes the others.
 * @work_dir: for restic's cache. With NULL, nothing is written, not even a lock.
 * @bytes_per_s: upload limit; 0 for none.
 * @warn: gets the env's argument, and each error that restic reports while it keeps trying.
 * @active: gets that argument whenever restic has started, moved data or computed; may be NULL.
 * @met_damage: the last restore has failed on a damaged or missing file.
 */
struct ash_repository {
	const struct ash_transfer_env *env;
	const char *location, *work_dir;
	uint64_t bytes_per_s;
	void (*warn)(void *arg, const char *text);
	void (*active)(void *arg);

	bool met_damage;
	char *settings[ASH_BACKUP_SETTINGS_MAX]; /* restic's whole environment */
	struct ash_catalog catalog;
};

/* ---------------------------------------------------------------- secrets.c, restic.c */

/*
 * Fails unless a file in this host's backup directory names exactly this location. With
 * @or_environment, the process's environment may supply the secrets instead.
 */
struct ash_error ash_repository_open(struct ash_repository *r, bool or_environment);
/* Also after a failed open. */
void ash_repository_close(struct ash_repository *r);
/* Initializes the repository, unless it exists. */
struct ash_error ash_repository_create(struct ash_repository *r);

/* ---------------------------------------------------------------- catalog.c */

/* Replaces r->catalog, which all functions below use. */
struct ash_error ash_repository_list(struct ash_repository *r);
struct ash_backup *ash_catalog_backup(const struct ash_catalog *c, const char *id);
/* "ok", "incomplete" or "damaged". */
const char *ash_backup_member_state(const struct ash_backup_member *m);
/* About the volumes of the jobs that use @target; for ash_pb_free(). */
Pb__BackupSummary *ash_catalog_summary(const struct ash_catalog *c, const char *system,
				       const Pb__Backups *state, uint64_t target);

/* ---------------------------------------------------------------- store.c */

/**
 * struct ash_backup_request - a backup of job->run. The callbacks get the env's argument.
 * @open: replaces the open volumes by those with these ids. The base's id may be 0.
 * @confirm: fails unless the run is still valid. It precedes the manifest.
 */
struct ash_backup_request {
	const Pb__BackupJob *job;
	const char *system, *system_name;
	struct ash_error (*open)(void *arg, const uint64_t ids[2], struct ash_volume *ret_open[2]);
	struct ash_error (*confirm)(void *arg);
};

struct ash_backup_result {
	char id[ASH_BACKUP_ID_BYTES];
	uint64_t stored_bytes;
};

/* Finds the backup instead, if an interrupted attempt has completed it. Updates the catalog. */
struct ash_error ash_backup_store(struct ash_repository *r,
				  const struct ash_backup_request *request,
				  struct ash_backup_result *ret_result);

/* ---------------------------------------------------------------- restore.c */

/* @ret_settings: the volume's entry in the manifest, for json_decref(). @target has no `like`. */
struct ash_error ash_backup_restore(struct ash_repository *r, const struct ash_backup *b,
				    uint64_t volume, const struct ash_transfer_target *target,
				    struct ash_transfer_result *ret_result, json_t **ret_settings);

/* ---------------------------------------------------------------- hold.c */

struct ash_backup_hold;

/* Keeps a backup of @target from expiry, deletion and pruning, at most while this process lives. */
struct ash_error ash_backup_hold(const struct ash_transfer_env *env, uint64_t target,
				 const char *backup, struct ash_backup_hold **ret_hold);
/* With @met_damage, the MDM warns of the backup, and has it verified. Fails if it was not told. */
struct ash_error ash_backup_release(struct ash_backup_hold *hold, bool met_damage);

/* ---------------------------------------------------------------- verify.c */

/* Reads every backup, and sets the `damaged` flags. May replace the catalog. Damage is no error. */
struct ash_error ash_repository_verify(struct ash_repository *r);
/* Records those flags, and removes damaged data, which new backups would otherwise reuse. */
struct ash_error ash_repository_repair(struct ash_repository *r);
/* Checks the structure and a part of the data. If that finds errors, verifies and repairs. */
struct ash_error ash_repository_check(struct ash_repository *r, uint64_t turn);

/* ---------------------------------------------------------------- expire.c */

/* Sets `expired` on the backups of @system that the target's jobs no longer keep, and on its
 * deletions. */
void ash_catalog_select_expired(struct ash_catalog *c, const char *system, const Pb__Backups *state,
				const Pb__BackupTarget *target);
/* Forgets those, and files that no backup needs. No backup of @system may be running. Updates the
 * catalog. */
struct ash_error ash_repository_expire(struct ash_repository *r, const char *system);
struct ash_error ash_repository_prune(struct ash_repository *r);

#endif
