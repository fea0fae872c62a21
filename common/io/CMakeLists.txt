# SPDX-License-Identifier: MIT
# ashlar_ctl: addresses, the control protocol and files of state, for programs that need no reactor
# (CLI, MDM).
ashlar_folder_sources(ctl_sources host control)
ashlar_library(ashlar_ctl ${ctl_sources})
target_link_libraries(ashlar_ctl PUBLIC ashlar_base ashlar_tls ashlar_proto ashlar_ev)

# ashlar_io: the reactor, TCP, RDMA, disks.
ashlar_folder_sources(io_sources reactor disk transport tcp rdma .)
ashlar_library(ashlar_io ${io_sources} ../shared/rdma_codec.c)
target_link_libraries(ashlar_io PUBLIC ashlar_ctl PkgConfig::LIBURING ${CMAKE_DL_LIBS})
# Headers only: rdma/library.c loads the libraries at run time.
target_include_directories(ashlar_io SYSTEM PUBLIC ${RDMACM_INCLUDE_DIRS} ${IBVERBS_INCLUDE_DIRS})
