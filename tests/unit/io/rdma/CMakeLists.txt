# SPDX-License-Identifier: MIT
ashlar_unit_test(test_rdma_codec SOURCES test_rdma_codec.c LIBS ashlar_io)
ashlar_unit_test(test_rdma_hardware SOURCES test_rdma_hardware.c model_adapter.c LIBS ashlar_io)
ashlar_unit_test(test_transport_opts SOURCES test_transport_opts.c ../tcp_world.c LIBS ashlar_io)

# These need an adapter, whose IP address is their argument: tests/vm/test_rdma_user.py runs them.
foreach(name test_rdma_backend test_rdma_target)
  ashlar_program(${name} ${name}.c)
  target_link_libraries(${name} PRIVATE ashlar_io cmocka PkgConfig::RDMACM PkgConfig::IBVERBS)
  ashlar_test_support(${name} rdma_world.c raw_peer.c ../tcp_world.c)
endforeach()
