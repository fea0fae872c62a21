# SPDX-License-Identifier: MIT
# libashlar: static for our own programs, shared for others. Of the shared one only what ashlar.map
# lists can be seen.
ashlar_library(ashlar ashlar.c changes.c aio.c client.c)
target_link_libraries(ashlar PUBLIC ashlar_sdc_core ashlar_mgmt ashlar_io ashlar_base Threads::Threads)

add_library(ashlar_shared SHARED $<TARGET_OBJECTS:ashlar>)
target_link_libraries(ashlar_shared PRIVATE ashlar_flags ashlar_sdc_core ashlar_mgmt ashlar_io ashlar_base
  Threads::Threads -Wl,--version-script=${CMAKE_CURRENT_SOURCE_DIR}/ashlar.map -Wl,--no-undefined)
# Detached threads can outlive a client, so dlclose() must not unmap their code.
target_link_options(ashlar_shared PRIVATE -Wl,-z,nodelete)
set_target_properties(ashlar_shared PROPERTIES OUTPUT_NAME ashlar VERSION ${PROJECT_VERSION} SOVERSION 0
  LINK_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/ashlar.map)
