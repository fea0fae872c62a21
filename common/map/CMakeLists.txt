# SPDX-License-Identifier: MIT
ashlar_tree_sources(sources .)
ashlar_library(ashlar_map ${sources})
target_link_libraries(ashlar_map PUBLIC ashlar_base ashlar_proto PkgConfig::GNUTLS)
