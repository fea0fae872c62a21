# SPDX-License-Identifier: MIT
ashlar_library(ashlar_sdt_node conn.c node.c)
target_link_libraries(ashlar_sdt_node PUBLIC ashlar_base ashlar_proto)
