# SPDX-License-Identifier: MIT
# ashlar_ctl: addresses, the control protocol and files of state, for programs that need no reactor
# (CLI, MDM).
ashlar_library(ashlar_ctl control/ctl_server.c control/ctl_stream.c control/ctl_unpack.c host/endpoint.c host/file.c
  host/acceptor.c host/memory.c host/notify.c host/sock.c host/state_file.c)
target_link_libraries(ashlar_ctl PUBLIC ashlar_base ashlar_tls ashlar_proto ashlar_ev)

# ashlar_io: the reactor, TCP, RDMA, disks.
ashlar_library(ashlar_io reactor/aside.c disk/disk.c disk/disk_io.c disk/disk_watch.c transport/msg.c
  reactor/loop.c reactor/ring.c tcp/tcp.c tcp/tcp_rx.c tcp/tcp_tx.c
  transport/opts.c rdma/adapter.c rdma/backend.c rdma/cm.c rdma/keys.c rdma/qp.c rdma/rx.c rdma/tx.c
  stack.c ../shared/rdma_codec.c)
target_link_libraries(ashlar_io PUBLIC ashlar_ctl PkgConfig::LIBURING PkgConfig::RDMACM PkgConfig::IBVERBS)
