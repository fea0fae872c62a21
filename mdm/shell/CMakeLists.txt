# SPDX-License-Identifier: MIT
ashlar_library(ashlar_mdm_shell addresses.c greet.c identity.c join.c members.c
  raft/raft.c raft/check.c raft/disk.c raft/hear.c raft/loop.c raft/messages.c raft/open.c raft/paths.c recover.c restore.c roster.c shell.c)
target_sources(ashlar_mdm_shell PRIVATE authenticate.c raft/commit_mark.c raft/link.c raft/pause.c raft/transport.c security.c)
target_link_libraries(ashlar_mdm_shell PUBLIC
  ashlar_mdm_core ashlar_mdm_backup ashlar_simulate ashlar_mgmt PkgConfig::RAFT PkgConfig::LIBUV PkgConfig::LZ4)

ashlar_dependency(ARGON2 libargon2)
target_sources(ashlar_mdm_shell PRIVATE directory.c password.c predict.c syslog.c syslog_format.c)
target_link_libraries(ashlar_mdm_shell PUBLIC PkgConfig::ARGON2 PkgConfig::GNUTLS Threads::Threads)

ashlar_dependency(LDAP ldap>=2.5)
ashlar_program(ashlar-mdm ldap.c ldap_account.c ldap_connect.c main.c)
target_link_libraries(ashlar-mdm PRIVATE ashlar_mdm_shell PkgConfig::LDAP)
