/* SPDX-License-Identifier: MIT */
/*
 * Moves volume contents: diff, export, import and copy. See docs/daily-work/exports.md.
 *
 * Every call blocks, and none prints or handles signals. Transfers share no state, so several
 * threads may run one each. session.h and pump.h have the steps, for other sequences.
 */
#ifndef ASHLAR_SDC_TRANSFER_TRANSFER_H
#define ASHLAR_SDC_TRANSFER_TRANSFER_H

#include "proto/mgmt/ashlar.pb-c.h"
#include "sdc/lib/ashlar.h"
#include "sdc/transfer/stream.h"

struct ash_credentials;

struct ash_transfer_progress {
	uint64_t size_bytes;	   /* of the volume */
	uint64_t done_bytes;	   /* position in the volume */
	uint64_t data_bytes;	   /* moved so far, without zeros */
	uint64_t unreadable_bytes; /* replaced by zeros */
};

/**
 * struct ash_transfer_env - the cluster, and the caller's callbacks. Each gets @arg.
 * @mdms: addresses for the data client, as in struct ash_connect_opts.
 * @timeout_ms: for opening a volume, and for resending a request after an MDM failover.
 * @queue_depth: reads or writes in flight, of up to 1 MiB each; 0 is 32.
 * @call: sends one management request. Returns the reply, or NULL and the error; ASH_E_UNREACHABLE
 *	means that the outcome is unknown.
 *
 * The others may be NULL:
 * @credentials: of the data client, instead of this host's; see ash_connect_as().
 * @cancelled: polled, also from a thread of the library. Once it is true, the transfer aborts its
 *	I/O, removes its temporary objects and fails.
 * @progress: called after each extent.
 * @unreadable: called for each range that no replica can supply, which is then transferred as
 *	zeros. Without it such a range fails the transfer. An import calls it for the ranges
 *	that the stream's export skipped.
 * @leftover: a temporary object could not be removed, and the MDM will not remove it either.
 *	@kind is PB__KIND__KIND_VOLUME or PB__KIND__KIND_SDC.
 */
struct ash_transfer_env {
	const char *mdms;
	const struct ash_credentials *credentials;
	uint32_t timeout_ms, queue_depth;
	Pb__Reply *(*call)(void *arg, Pb__Request *request, struct ash_error *ret_err);
	bool (*cancelled)(void *arg);
	void (*progress)(void *arg, const struct ash_transfer_progress *progress);
	void (*unreadable)(void *arg, uint64_t offset, uint64_t bytes);
	void (*leftover)(void *arg, Pb__Kind kind, const char *name, const struct ash_error *err);
	void *arg;
};

/* A volume as it is now, or a snapshot. With @base (else NULL), only the changes since that one. */
struct ash_transfer_source {
	const char *name, *base;
};

/**
 * struct ash_transfer_target - where an import or a copy goes.
 * @volume: a new volume, except for an increment or with @replace.
 * @snapshot: name of the imported snapshot; NULL for the exported name.
 * @like: a volume or snapshot with which @volume shares its equal blocks; or NULL.
 * @pool: id of a new volume's pool; 0 for that of @like, or if the cluster has only one.
 * @force: an increment may discard changes to @volume that are in no snapshot.
 * @replace: @volume exists and keeps its identity. It must stay unmapped throughout.
 * @allow_incomplete: accept an incomplete source for @replace, or such a base for an increment.
 */
struct ash_transfer_target {
	const char *volume, *snapshot, *like;
	uint64_t pool;
	bool force, replace, allow_incomplete;
};

/**
 * struct ash_transfer_image - a disk outside the cluster.
 * @fd: the open file, device or pipe; -1 for an RBD image.
 * @name: its path, or "rbd:POOL/IMAGE"; NULL for standard input or output.
 * @format: as --format. NULL lets an import choose by @name.
 * @size_bytes: for an import, the disk's exact length; 0 if unknown. A pipe needs it.
 * @follow_files: an import may read the files that the image names.
 * @verbatim: an import takes the file's bytes for the disk, even if they are compressed.
 */
struct ash_transfer_image {
	int fd;
	const char *name, *format;
	uint64_t size_bytes;
	bool follow_files, verbatim;
};

struct ash_transfer_result {
	struct ash_transfer_progress progress;
	char snapshot[ASH_NAME_MAX + 1]; /* of an import or export: the snapshot's name */
	uint64_t padding_bytes;		 /* by which the volume exceeds an imported image */
	bool has_4k_gpt;		 /* an imported disk is partitioned for 4 KiB sectors */
	bool incomplete;		 /* this transfer or an earlier one has lost data */
};

/* An error ends the transfer. */
typedef struct ash_error ash_change_fn(void *arg, uint64_t offset, const struct ash_change *change);

/* Visits all ranges in order, unchanged ones included, and reads no data. */
struct ash_error ash_transfer_diff(const struct ash_transfer_env *env,
				   const struct ash_transfer_source *source, ash_change_fn *visit,
				   void *arg);
struct ash_error ash_transfer_export(const struct ash_transfer_env *env,
				     const struct ash_transfer_source *source,
				     struct ash_stream_io *out,
				     struct ash_transfer_result *ret_result);
/* A failure leaves the target as it was. */
struct ash_error ash_transfer_import(const struct ash_transfer_env *env, struct ash_stream_io *in,
				     const struct ash_transfer_target *target,
				     struct ash_transfer_result *ret_result);
/* The default pool is the source's. */
struct ash_error ash_transfer_copy(const struct ash_transfer_env *env, const char *source,
				   const struct ash_transfer_target *target,
				   struct ash_transfer_result *ret_result);
struct ash_error ash_transfer_import_image(const struct ash_transfer_env *env,
					   const struct ash_transfer_image *image,
					   const struct ash_transfer_target *target,
					   struct ash_transfer_result *ret_result);
/* An @image with a name must be an empty file; one without must be raw. The caller syncs it. */
struct ash_error ash_transfer_export_image(const struct ash_transfer_env *env, const char *source,
					   const struct ash_transfer_image *image,
					   struct ash_transfer_result *ret_result);

/* An error ends the walk. */
typedef struct ash_error ash_outvoted_fn(void *arg, const Pb__OutvotedBlock *block);

/* Visits a device's outvoted blocks. With a @volume, only those of its vtree, and with their data.
 */
struct ash_error ash_outvoted_each(const struct ash_transfer_env *env, uint64_t device,
				   uint64_t volume, ash_outvoted_fn *visit, void *arg);

/* @all: also the blocks that no longer read as the version that outvoted them. */
struct ash_outvoted_request {
	const char *volume, *name;
	const uint64_t *devices;
	size_t device_count;
	bool all;
};

/* In blocks; all but the first were left out. */
struct ash_outvoted_result {
	uint64_t recovered, changed, inherited, unreadable;
	uint64_t other_versions; /* of recovered blocks, from the same layer */
};

/* Creates the clone @name of @volume, with the outvoted blocks of @devices. Fails if there are
 * none. */
struct ash_error ash_outvoted_recover(const struct ash_transfer_env *env,
				      const struct ash_outvoted_request *request,
				      struct ash_outvoted_result *ret_result);

#endif
