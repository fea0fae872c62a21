# SPDX-License-Identifier: MIT
ashlar_library(ashlar_tls api_key.c cert.c credentials.c data_session.c data_support.c host_secret.c
  tls.c token.c)
target_link_libraries(ashlar_tls PUBLIC ashlar_base ashlar_proto PkgConfig::GNUTLS)

ashlar_library(ashlar_mdm_backup mdm_backup.c recovery_key.c)
target_link_libraries(ashlar_mdm_backup PUBLIC ashlar_tls PRIVATE PkgConfig::HOGWEED)
