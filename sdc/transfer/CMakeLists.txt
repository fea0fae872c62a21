# SPDX-License-Identifier: MIT
ashlar_library(ashlar_transfer pump.c receive.c send.c session.c stream.c stream_fd.c)
target_link_libraries(ashlar_transfer PUBLIC ashlar ashlar_proto ashlar_base PRIVATE PkgConfig::XXHASH)
