# SPDX-License-Identifier: MIT
ashlar_library(ashlar_mdm_core
  apply.c apply_device.c apply_domain.c apply_leave.c apply_loss.c apply_maintain.c apply_map.c apply_pg.c apply_pool.c apply_scrub.c apply_sds.c apply_system.c
  apply_volume.c capacity.c health.c iostat.c map_for.c mapping_probe.c reasons.c rows.c slow_sds.c snapshot.c state.c table.c
  placement.c plan_fill.c plan_primary.c plan_quota.c
  service.c svc_admin.c svc_query.c svc_resolve.c svc_sdc.c svc_sds.c
  ctl_balance.c ctl_detect.c ctl_groups.c ctl_leave.c ctl_links.c ctl_maintain.c ctl_place.c ctl_plan.c ctl_progress.c
  ctl_rebuild.c ctl_repair.c ctl_room.c ctl_watch.c ctl_worn.c)
target_sources(ashlar_mdm_core PRIVATE apply_address.c svc_paths.c)
# Who the MDMs are, and what those of another version say.
target_sources(ashlar_mdm_core PRIVATE ctl_members.c members.c pb_known.c svc_members.c svc_network_test.c
  apply_recover.c recover.c svc_recover.c gate.c svc_upgrade.c apply_mdm_address.c svc_mdm_address.c)
target_sources(ashlar_mdm_core PRIVATE apply_rollback.c rollback.c)
target_link_libraries(ashlar_mdm_core PUBLIC ashlar_base ashlar_map ashlar_proto)
