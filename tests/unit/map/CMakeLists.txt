# SPDX-License-Identifier: MIT
ashlar_unit_test(test_map SOURCES test_map.c LIBS ashlar_map)
ashlar_unit_test(test_map_revision SOURCES test_map_revision.c LIBS ashlar_map)
ashlar_unit_test(test_map_watch SOURCES test_map_watch.c LIBS ashlar_map)

ashlar_unit_test(test_map_mdm SOURCES test_map_mdm.c ../mdm/random.c ../mdm/cmd.c
  LIBS ashlar_map ashlar_mdm_core)
ashlar_unit_test(test_schedule SOURCES test_schedule.c LIBS ashlar_map ashlar_ctl)
ashlar_unit_test(test_window SOURCES test_window.c LIBS ashlar_map)

ashlar_ci_tests(test_map_mdm)
