/* SPDX-License-Identifier: MIT */
/*
 * Where a transfer's data goes: open a temporary volume, fill it from any source, and publish it as
 * a new volume or as the contents of an existing one. These are steps in the sense of session.h.
 */
#ifndef ASHLAR_SDC_TRANSFER_TARGET_H
#define ASHLAR_SDC_TRANSFER_TARGET_H

#include "sdc/transfer/session.h"

/* Part of ash_target_open(); lets a transfer fail before it snapshots its source. */
void ash_target_check_name(struct ash_session *s, const struct ash_transfer_target *target);
/* Can a volume of @size_bytes in @pool be built from a clone of @base? */
struct ash_error ash_target_check_base(const Pb__Map *map, const Pb__Volume *base, uint64_t pool,
				       uint64_t size_bytes);
/* Opens a target in which ash_target_fill() leaves only its source. @size_bytes: whole MiB. */
void ash_target_open(struct ash_session *s, const struct ash_transfer_target *target,
		     uint64_t size_bytes);
/* Writes the source's extents to the open target. */
void ash_target_write(struct ash_session *s, ash_source_fn *read, void *source);
/* The same, but with `like` only what differs. Then closes the target. */
void ash_target_fill(struct ash_session *s, ash_source_fn *read, void *source);
/* @snapshot: the stream whose snapshot is created too, or NULL. */
void ash_target_publish(struct ash_session *s, const struct ash_transfer_target *target,
			const struct ash_stream *snapshot);

#endif
