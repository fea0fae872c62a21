/* SPDX-License-Identifier: MIT */
/*
 * The temporary SDC and volumes of a command that moves data.
 *
 * The first error stays in @err, and every later step then does nothing, so a command is a plain
 * sequence of steps that ends with cli_transfer_end().
 */
#ifndef ASHLAR_CLI_TRANSFER_TRANSFER_H
#define ASHLAR_CLI_TRANSFER_TRANSFER_H

#include "cli/bench/load.h"
#include "sdc/transfer/pump.h"

enum cli_side { CLI_SIDE_SOURCE, CLI_SIDE_BASE, CLI_SIDE_TARGET, CLI_SIDES };

struct cli_transfer_volume {
	char name[ASH_NAME_MAX + 1];
	uint64_t id, size_bytes;
	bool temporary; /* deleted at the end, with its snapshots */
	struct ash_volume *open;
};

struct cli_transfer {
	const struct cli_args *args;
	struct ash_error err;
	Pb__Reply *reply;
	const Pb__Map *map; /* any step but cli_transfer_find() may replace it */
	struct cli_scratch client;
	struct ash_cluster *cluster;
	struct cli_transfer_volume side[CLI_SIDES];
	struct cli_meter meter;
};

static inline bool cli_transfer_ok(const struct cli_transfer *t)
{
	return !ash_failed(&t->err);
}

void cli_transfer_begin(struct cli_transfer *t, const struct cli_args *a);
/* Removes what is temporary. Returns 0, or prints the error and returns its exit code. */
int cli_transfer_end(struct cli_transfer *t);
/* Fetches the current map. */
void cli_transfer_refresh(struct cli_transfer *t);
/* NULL, and an error, if there is no such volume. */
const Pb__Volume *cli_transfer_find(struct cli_transfer *t, const char *name);
/* Fails unless @name is valid and unused. */
void cli_transfer_require_free(struct cli_transfer *t, const char *name, const char *advice);
/* Sends a command about the volume of @side and the temporary SDC. */
void cli_transfer_command(struct cli_transfer *t, enum cli_side side, Pb__Command__CCase c_case,
			  void *body);

/* Whether it is a snapshot that still has the contents it was created with. */
bool cli_is_pristine(const Pb__Volume *v);
/* The id of a pristine snapshot's contents. */
void cli_content_id(const Pb__Map *map, const Pb__Volume *v, char ret_id[CLI_STREAM_ID_BYTES]);

/* Opens a pristine snapshot, or a temporary snapshot of any other volume, read-only. */
void cli_transfer_open_source(struct cli_transfer *t, enum cli_side side, const char *name);
/* Fails if a source became writable while it was read. */
void cli_transfer_verify_sources(struct cli_transfer *t);
struct cli_delta cli_transfer_delta(const struct cli_transfer *t);

/* Opens a temporary target: empty in @pool, or a clone of @base. */
void cli_transfer_open_target(struct cli_transfer *t, uint64_t pool, uint64_t base,
			      uint64_t size_bytes);
/* Flushes, closes and unmaps the target. */
void cli_transfer_close_target(struct cli_transfer *t);
/* Gives the target its final name. */
void cli_transfer_publish(struct cli_transfer *t, const char *name);

#endif
