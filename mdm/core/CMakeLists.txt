# SPDX-License-Identifier: MIT
ashlar_library(ashlar_mdm_core service.c)
target_sources(ashlar_mdm_core PRIVATE
  apply/apply_reactors.c apply/apply_relocate.c request/restore_plan.c request/restore_security.c request/svc_restore.c state/reconcile.c)
target_sources(ashlar_mdm_core PRIVATE
  placement/placement.c placement/plan_fill.c placement/plan_primary.c placement/plan_quota.c)
target_sources(ashlar_mdm_core PRIVATE
  state/addresses.c state/capacity.c state/gate.c state/map_for.c state/mapping_probe.c state/members.c
  state/pb_known.c state/reasons.c state/recover.c state/rows.c state/snapshot.c state/state.c state/table.c)
target_sources(ashlar_mdm_core PRIVATE
  apply/apply.c apply/apply_address.c apply/apply_device.c apply/apply_domain.c apply/apply_leave.c
  apply/apply_loss.c apply/apply_maintain.c apply/apply_map.c apply/apply_mdm_address.c apply/apply_pg.c
  apply/apply_pool.c apply/apply_recover.c apply/apply_rollback.c apply/apply_scrub.c apply/apply_sds.c
  apply/apply_system.c apply/apply_volume.c)
target_sources(ashlar_mdm_core PRIVATE
  state/vtree.c apply/apply_cut.c apply/apply_delete.c apply/apply_layer.c apply/apply_snapshot.c
  apply/apply_snapshot_policy.c control/ctl_cut.c control/ctl_layer_use.c control/ctl_snapshots.c
  request/svc_snapshot.c)
target_sources(ashlar_mdm_core PRIVATE
  leader/iostat.c leader/leader.c leader/records.c leader/slow_sds.c)
target_sources(ashlar_mdm_core PRIVATE
  access/audit.c access/authorize.c access/describe.c access/password.c access/permissions.c access/principal.c
  apply/apply_access.c request/svc_access.c request/svc_login.c state/access.c)
target_sources(ashlar_mdm_core PRIVATE
  control/ctl_balance.c control/ctl_detect.c control/ctl_groups.c control/ctl_leave.c control/ctl_links.c
  control/ctl_maintain.c control/ctl_members.c control/ctl_place.c control/ctl_plan.c control/ctl_progress.c
  control/ctl_rebuild.c control/ctl_repair.c control/ctl_room.c control/ctl_watch.c control/ctl_worn.c
  control/health.c control/rollback.c)
target_sources(ashlar_mdm_core PRIVATE
  request/calls.c request/push.c request/svc_admin.c request/svc_heartbeat.c request/svc_mdm_address.c
  request/svc_members.c request/svc_network_test.c request/svc_paths.c request/svc_query.c
  request/svc_recover.c request/svc_reports.c request/svc_resolve.c request/svc_sdc.c request/svc_sds.c
  request/svc_upgrade.c)
target_sources(ashlar_mdm_core PRIVATE
  state/security.c apply/apply_security.c apply/apply_token.c control/ctl_security.c request/svc_enrol.c
  request/svc_security.c)
target_sources(ashlar_mdm_core PRIVATE
  state/data_keys.c apply/apply_data_keys.c control/ctl_data_keys.c control/data_keys_push.c)
target_link_libraries(ashlar_mdm_core PUBLIC ashlar_base ashlar_map ashlar_proto)
