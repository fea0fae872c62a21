# SPDX-License-Identifier: MIT
ashlar_library(ashlar_sdt_lu_rig lu_rig.c)
target_link_libraries(ashlar_sdt_lu_rig PUBLIC ashlar_sdt_lu)
ashlar_unit_test(test_sdt_lu SOURCES test_sdt_lu.c LIBS ashlar_sdt_lu_rig)
