/* SPDX-License-Identifier: MIT */
/* Device store: detection of a disk that is reverted while open. See store_revert.c. */
#ifndef ASHLAR_SDS_CORE_STORE_REVERT_H
#define ASHLAR_SDS_CORE_STORE_REVERT_H

#include <stdbool.h>
#include <stdint.h>

struct sds_page;
struct sds_store;
struct sds_store_op;

/* Whether @block is an intact label of this device with a sequence number below @seq. */
bool sds_label_is_older(const struct sds_store *s, const uint8_t *block, uint64_t seq);
/* Starts the label write that is prepared. It must not overlap a check's read. */
void sds_label_begin(struct sds_store *s);
/* A page with @seq was loaded for an entry that names no sequence number. */
void sds_revert_adopt_page(struct sds_store *s, uint32_t ext, uint64_t seq);
/* A page that should exist was not found in its place. */
void sds_revert_note_lost_page(struct sds_store *s);
/* Until the marker has been read, a page write could hide a discard from the next open. */
bool sds_revert_holds_pages(const struct sds_store *s);
/* Return: the read has been queued, and sds_read_page_ready() follows. */
bool sds_revert_holds_read(struct sds_store *s, struct sds_store_op *op);
void sds_revert_run(struct sds_store *s);
void sds_revert_fail(struct sds_store *s);

#endif
