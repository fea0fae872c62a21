# SPDX-License-Identifier: MIT
ashlar_library(ashlar_sdt_lu_rig lu_rig.c)
target_link_libraries(ashlar_sdt_lu_rig PUBLIC ashlar_sdt_lu)
ashlar_unit_test(test_sdt_lu SOURCES test_sdt_lu.c LIBS ashlar_sdt_lu_rig)

ashlar_library(ashlar_sdt_node_rig node_rig.c)
target_link_libraries(ashlar_sdt_node_rig PUBLIC ashlar_sdt_node ashlar_sdt_lu_rig)

ashlar_library(ashlar_sdt_nvme_host nvme_host.c)
target_link_libraries(ashlar_sdt_nvme_host PUBLIC ashlar_sdt_nvme ashlar_sdt_node_rig)
ashlar_unit_test(test_sdt_nvme SOURCES test_sdt_nvme.c LIBS ashlar_sdt_nvme_host)
