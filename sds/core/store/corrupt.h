/* SPDX-License-Identifier: MIT */
/* Device store: the blocks of a checksum page that were found corrupt. See corrupt.c. */
#ifndef ASHLAR_SDS_CORE_STORE_CORRUPT_H
#define ASHLAR_SDS_CORE_STORE_CORRUPT_H

#include <stdbool.h>
#include <stdint.h>

struct sds_csum;
struct sds_page;
struct sds_store;
struct sds_store_op;

/* The value of sds_csum.corrupt[] for a block with these contents. */
uint32_t sds_corrupt_field(const uint8_t *data);

/* A block that was read as @data has failed its checksum. */
void sds_corrupt_note(struct sds_store *s, struct sds_page *page, unsigned block,
		      const uint8_t *data);
bool sds_corrupt_is_known(const struct sds_page *page, unsigned block, const uint8_t *data);
/* Return: the completed @write has contents that were corrupt, so its checksums must be durable. */
bool sds_corrupt_overwrite(struct sds_page *page, const struct sds_store_op *write);
/* Completes @write once its checksums are in the journal. */
void sds_corrupt_await_checksums(struct sds_store *s, struct sds_store_op *write);

void sds_corrupt_merge(struct sds_page *page, const struct sds_csum *stored);
void sds_corrupt_encode(struct sds_page *page, struct sds_csum *out);
/* The next read of a corrupt block has the page written again. */
void sds_corrupt_note_refusal(struct sds_page *page);
/* Whether a block was found corrupt after the page was last encoded. */
bool sds_corrupt_is_unsaved(const struct sds_page *page);
void sds_corrupt_forget(struct sds_page *page);

#endif
