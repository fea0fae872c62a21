# SPDX-License-Identifier: MIT
ashlar_library(ashlar_map backup.c caches.c charge.c disks.c drill.c greeting.c group_goal.c hardware.c host_group.c nvme_tls.c iostat.c keyring.c loss.c map.c map_apply.c map_file.c map_kinds.c map_lookup.c map_revision.c map_rows.c
  pages.c path_monitor.c path_report.c replacement.c schedule.c shard_capacity.c shard_layout.c sealing.c tenant.c upgrade.c wait.c window.c)
target_link_libraries(ashlar_map PUBLIC ashlar_base ashlar_proto PkgConfig::GNUTLS)
