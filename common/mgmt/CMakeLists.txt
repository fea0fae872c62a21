# SPDX-License-Identifier: MIT
ashlar_library(ashlar_mgmt mgmt.c mgmt_failover.c mgmt_members.c mgmt_probe.c mgmt_sync.c)
target_link_libraries(ashlar_mgmt PUBLIC ashlar_ctl)
