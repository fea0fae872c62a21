/* SPDX-License-Identifier: MIT */
/* Reaches into a store for tests that cannot include store_int.h. The chunk's page must be cached.
 */
#ifndef ASHLAR_TESTS_UNIT_SDS_STORE_TAMPER_H
#define ASHLAR_TESTS_UNIT_SDS_STORE_TAMPER_H

#include "sds/core/store/store.h"

uint64_t tamper_offset(const struct sds_store *store, struct sds_block_id id);
uint64_t tamper_checksummed_version(const struct sds_store *store);
uint64_t tamper_durable_incompat(const struct sds_store *store);
/* The sequence number of the next journal block to be written. */
uint64_t tamper_journal_end(const struct sds_store *store);
uint64_t tamper_journal_offset(const struct sds_store *store, uint64_t seq);
void tamper_lose_checksum(struct sds_store *store, struct sds_block_id id);
/* As after a crash: the checksum is the newest that is known, but not trusted. */
void tamper_distrust_checksum(struct sds_store *store, struct sds_block_id id);
/* Starts to write the chunk's checksum page. */
void tamper_write_page(struct sds_store *store, struct sds_block_id id);
bool tamper_is_writing_page(const struct sds_store *store, struct sds_block_id id);
/* Evicts the page, even if it is dirty. */
void tamper_drop_page(struct sds_store *store, struct sds_block_id id);
uint64_t tamper_page_offset(const struct sds_store *store, struct sds_block_id id);
void tamper_set_audited(struct sds_store *store, bool was_clean);
void tamper_change_checksum(struct sds_store *store, struct sds_block_id id);

#endif
