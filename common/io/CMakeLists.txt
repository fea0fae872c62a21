# SPDX-License-Identifier: MIT
# ashlar_ctl: addresses, the control protocol and files of state, for programs that need no reactor
# (CLI, MDM).
ashlar_library(ashlar_ctl ctl_server.c ctl_stream.c ctl_unpack.c endpoint.c file.c memory.c notify.c sock.c state_file.c)
target_link_libraries(ashlar_ctl PUBLIC ashlar_base ashlar_tls ashlar_proto ashlar_ev)

# ashlar_io: the reactor, TCP, RDMA, disks.
ashlar_library(ashlar_io aside.c disk.c disk_io.c disk_watch.c msg.c reactor.c ring.c tcp.c tcp_rx.c tcp_tx.c
  transport_opts.c rdma/adapter.c rdma/backend.c rdma/cm.c rdma/keys.c rdma/qp.c rdma/rx.c rdma/tx.c
  ../shared/rdma_codec.c)
target_link_libraries(ashlar_io PUBLIC ashlar_ctl PkgConfig::LIBURING PkgConfig::RDMACM PkgConfig::IBVERBS)
