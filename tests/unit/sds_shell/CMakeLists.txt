# SPDX-License-Identifier: MIT
ashlar_unit_test(test_sds_shell SOURCES test_sds_shell.c LIBS ashlar_sds_shell)
ashlar_unit_test(test_sds_own_disk SOURCES test_own_disk.c LIBS ashlar_sds_shell)
ashlar_unit_test(test_reactor_plan SOURCES test_reactor_plan.c LIBS ashlar_sds_shell)
ashlar_unit_test(test_grow_sealed SOURCES test_grow_sealed.c ../sds/filedisk.c LIBS ashlar_sds_shell)
