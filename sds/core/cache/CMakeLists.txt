# SPDX-License-Identifier: MIT
# The disk cache, apart from the rest of the core so that its tests need only the store.
ashlar_library(ashlar_sds_cache
  binding.c cache.c cache_format.c drain.c flash.c lines.c ram_disk.c requests.c versions.c warm.c)
target_link_libraries(ashlar_sds_cache PUBLIC ashlar_sds_store)
