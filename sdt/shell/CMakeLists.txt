# SPDX-License-Identifier: MIT
ashlar_program(ashlar-sdt floating.c heartbeat.c link.c main.c portals.c rdma.c reservations.c tls.c volumes.c)
target_link_libraries(ashlar-sdt PRIVATE ashlar_sdt_iscsi ashlar_sdt_nvme ashlar_sdt_node ashlar_sdt_lu ashlar PkgConfig::GNUTLS)
