# SPDX-License-Identifier: MIT
ashlar_unit_test(test_cli SOURCES test_cli.c fake_mdm.c LIBS ashlar_cli)
ashlar_unit_test(test_cli_simulate SOURCES test_cli_simulate.c fake_mdm.c LIBS ashlar_cli)
ashlar_unit_test(test_cli_lists SOURCES test_cli_lists.c LIBS ashlar_cli)
ashlar_unit_test(test_drill SOURCES test_drill.c LIBS ashlar_cli)
ashlar_unit_test(test_cli_ids SOURCES test_cli_ids.c fake_mdm.c LIBS ashlar_cli)
ashlar_unit_test(test_cli_settings SOURCES test_cli_settings.c fake_mdm.c LIBS ashlar_cli)
ashlar_unit_test(test_host_mdms SOURCES test_host_mdms.c LIBS ashlar_cli)
