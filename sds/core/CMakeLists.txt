# SPDX-License-Identifier: MIT
include(store.cmake)

ashlar_library(ashlar_sds_core
  damage.c dev_open.c dev_report.c devices.c equal.c fence.c handover.c iostat.c lease.c mdm_link.c mdm_pending.c mdm_report.c
  network_test.c op.c op_discard.c op_flush.c op_pool.c op_read.c op_write.c pace.c peers.c pg.c range_lock.c relay.c repl.c
  repl_in.c resync.c resync_in.c resync_lane.c resync_list.c resync_plan.c resync_set.c scrub.c scrub_plan.c sds.c
  sessions.c settle.c space.c stray.c)
target_sources(ashlar_sds_core PRIVATE addresses.c paths.c)
target_sources(ashlar_sds_core PRIVATE dev_check.c)
target_link_libraries(ashlar_sds_core PUBLIC ashlar_sds_store ashlar_map ashlar_base)
