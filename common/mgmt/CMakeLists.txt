# SPDX-License-Identifier: MIT
ashlar_library(ashlar_mgmt enrol.c machine.c mgmt.c mgmt_auth.c mgmt_failover.c mgmt_members.c mgmt_probe.c mgmt_sync.c threaded.c)
target_link_libraries(ashlar_mgmt PUBLIC ashlar_ctl Threads::Threads)
set_source_files_properties(machine.c PROPERTIES COMPILE_DEFINITIONS ASHLAR_VERSION="${PROJECT_VERSION}")
