# SPDX-License-Identifier: MIT
# The device store, apart from the rest of the core so that its tests need nothing else.
ashlar_library(ashlar_sds_store store_cache.c store_discard.c store_span.c
  al.c al_zones.c checksum.c corrupt.c health.c journal.c journal_codec.c journal_seal.c label.c store_change.c store_ckpt.c store_codec.c store_csum.c
  store_index.c store_io.c store_jobs.c store_open.c store_ops.c store_read.c store_recover.c
  store_gather.c store_idle.c store_lost.c store_marks.c store_regions.c store_replay.c store_verify.c
  store_audit.c store_barrier.c store_boundary.c store_evidence.c store_retain.c store_revert.c
  store_salvage.c store_stranded.c seal_codec.c shard_compact.c shard_index.c shard_space.c
  speed.c store_pieces.c store_digest.c store_shards.c store_hidden.c store_probe.c store_stubs.c store_sums.c store_usage.c
  store_groups.c store_rollback.c small_change.c small_codec.c small_entry.c small_io.c small_move.c small_recover.c small_space.c small_tidy.c)
target_link_libraries(ashlar_sds_store PUBLIC ashlar_base)
