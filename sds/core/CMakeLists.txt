# SPDX-License-Identifier: MIT
add_subdirectory(store)

ashlar_library(ashlar_sds_core
  base/context.c base/latency_target.c base/pace.c base/range_lock.c base/scrub_plan.c
  net/addresses.c net/auth.c net/handshake.c net/lease.c net/paths.c net/peers.c net/port_probe.c
  net/sessions.c
  device/dev_check.c device/dev_open.c device/dev_report.c device/devices.c device/space.c
  pg/damage.c pg/handover.c pg/pg.c pg/requests.c pg/scans.c
  op/fence.c op/iostat.c op/op.c op/op_discard.c op/op_flush.c op/op_pool.c op/op_read.c op/op_write.c
  op/chain.c op/cut.c op/relay.c op/repl.c op/repl_in.c op/throttle.c
  repair/equal.c repair/resync.c repair/resync_in.c repair/resync_lane.c repair/resync_list.c
  repair/resync_plan.c repair/resync_set.c repair/scrub.c repair/settle.c repair/stray.c
  repair/merge.c repair/merge_step.c control/mdm_snapshots.c
  control/dev_watch.c control/mdm_link.c control/mdm_pending.c control/mdm_report.c control/network_test.c
  device/dev_owner.c dispatch.c group.c group_map.c group_merge.c group_spread.c layers.c sds.c)
target_link_libraries(ashlar_sds_core PUBLIC ashlar_sds_store ashlar_map ashlar_base)
target_include_directories(ashlar_sds_core SYSTEM PRIVATE ${URCU_INCLUDE_DIRS}) # inline functions only
