# SPDX-License-Identifier: MIT
ashlar_library(ashlar_simulate bottleneck.c cluster.c flow.c hard_disk.c keys.c load.c manager.c rate.c run.c
  servers.c shards.c share.c steps.c)
target_link_libraries(ashlar_simulate PUBLIC ashlar_mdm_core ashlar_sds_core ashlar_base PkgConfig::JANSSON m)
