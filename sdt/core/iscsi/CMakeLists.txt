# SPDX-License-Identifier: MIT
ashlar_library(ashlar_sdt_iscsi chap.c keys.c login.c manage.c pdu.c task.c text.c)
target_link_libraries(ashlar_sdt_iscsi PUBLIC ashlar_sdt_scsi PRIVATE PkgConfig::GNUTLS)
