# SPDX-License-Identifier: MIT
ashlar_unit_test(test_mdm_raft SOURCES test_raft.c raft_node.c LIBS ashlar_mdm_shell)
ashlar_unit_test(test_mdm_raft_disks SOURCES test_raft_disks.c raft_node.c LIBS ashlar_mdm_shell)
ashlar_unit_test(test_mdm_identity SOURCES test_identity.c LIBS ashlar_mdm_shell)
ashlar_unit_test(test_mdm_snapshot SOURCES test_snapshot.c LIBS ashlar_mdm_shell ashlar_mgmt)
ashlar_unit_test(test_mdm_raft_rules SOURCES test_raft_rules.c LIBS ashlar_mdm_shell)
ashlar_unit_test(test_mdm_raft_cluster SOURCES test_raft_cluster.c LIBS ashlar_mdm_shell)

ashlar_ci_tests(test_mdm_raft_disks)
