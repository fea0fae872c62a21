/* SPDX-License-Identifier: MIT */
/* Device store: evidence that tells damage from a last replica's write. See store_evidence.c. */
#ifndef ASHLAR_SDS_CORE_STORE_EVIDENCE_H
#define ASHLAR_SDS_CORE_STORE_EVIDENCE_H

#include <stdbool.h>
#include <stdint.h>

struct sds_store;
struct sds_store_op;

/* Whether the chunk is in the activity log. Only a change may then raise its stamp. */
bool sds_store_is_hot(const struct sds_store *store, uint64_t node, uint64_t chunk);
/* Whether a completed write of the chunk has neither durable checksums nor a stamp of @shrunk_at.
 */
bool sds_store_lacks_evidence(const struct sds_store *store, uint64_t node, uint64_t chunk,
			      uint64_t shrunk_at);
/* The completed @write is about to count, although it may have begun before the others left. */
void sds_store_note_last_replica(struct sds_store *store, const struct sds_store_op *write,
				 uint64_t shrunk_at);
/*
 * Records in the label that the writes of all generations before @map_version have durable
 * checksums. A flush with `building` must have established that.
 */
void sds_store_note_checksummed(struct sds_store *store, uint64_t map_version);
/*
 * Of a block that was read as unverified: the checksum that it had before the last crash. 0 if that
 * is not known, or if the chunk had been stamped since @left_gen.
 */
uint32_t sds_store_checksum_before_crash(const struct sds_store *store, uint64_t node,
					 uint64_t chunk, unsigned block, uint64_t left_gen);
/* Whether a block of the chunk that is unverified now can have been verified since the open. */
bool sds_store_has_lost_checksums(const struct sds_store *store, uint64_t node, uint64_t chunk);

/* Whether this open found no table digest, so that its stubs and zero marks are unproven. */
bool sds_store_was_audited(const struct sds_store *store);
/* Whether this open followed a clean stop. */
bool sds_store_was_clean(const struct sds_store *store);

/* Within the store. */
void sds_evidence_note_hot(struct sds_store *s, uint32_t ext); /* before it is distrusted */
void sds_evidence_note_mismatch(struct sds_store *s, uint32_t ext, unsigned block, uint32_t crc);
void sds_evidence_note_page(struct sds_store *s, uint32_t ext, bool is_valid); /* on the disk */
void sds_evidence_forget(struct sds_store *s, uint32_t ext);
/* Return: @op waits for the chunk's stamp or checksums, and begins again. */
bool sds_evidence_is_awaited(struct sds_store *s, struct sds_store_op *op, uint32_t ext);
void sds_evidence_begin(struct sds_store *s, struct sds_store_op *op);

#endif
