# SPDX-License-Identifier: MIT
# The device store, apart from the rest of the core so that its tests need nothing else.
ashlar_tree_sources(sources .)
ashlar_library(ashlar_sds_store ${sources})
target_link_libraries(ashlar_sds_store PUBLIC ashlar_base)
