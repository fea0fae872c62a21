# SPDX-License-Identifier: MIT
add_subdirectory(store)
add_subdirectory(cache)

ashlar_folder_sources(sources base net device pg shard op repair seal control .)
ashlar_library(ashlar_sds_core ${sources})
target_link_libraries(ashlar_sds_core PUBLIC ashlar_sds_cache ashlar_map ashlar_base PkgConfig::ZSTD)
target_include_directories(ashlar_sds_core SYSTEM PRIVATE ${URCU_INCLUDE_DIRS}) # inline functions only
