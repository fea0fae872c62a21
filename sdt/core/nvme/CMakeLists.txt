# SPDX-License-Identifier: MIT
ashlar_library(ashlar_sdt_nvme
  admin.c auth.c controller.c copy.c dhchap.c fabrics.c identify.c io.c logs.c namespace.c
  psk.c rdma.c request.c reserve.c tcp.c)
target_link_libraries(ashlar_sdt_nvme PUBLIC ashlar_sdt_node ashlar_sdt_lu PRIVATE PkgConfig::GNUTLS PkgConfig::GMP)
set_source_files_properties(identify.c logs.c PROPERTIES COMPILE_DEFINITIONS ASHLAR_VERSION="${PROJECT_VERSION}")
