# SPDX-License-Identifier: MIT
pkg_check_modules(CMOCKA2 QUIET cmocka>=2)
if(CMOCKA2_FOUND)
  include_directories(SYSTEM cmocka2)
endif()

# At -Og, gcc lacks the analysis that these two warnings need.
set(ASHLAR_TEST_CASE_FLAGS -Og $<$<C_COMPILER_ID:GNU>:-Wno-format-truncation> $<$<C_COMPILER_ID:GNU>:-Wno-maybe-uninitialized>)

# lld links the hundreds of test programs much faster. It cannot run gcc's link-time optimizer.
find_program(ASHLAR_LLD ld.lld)
if(ASHLAR_LLD AND NOT ASHLAR_LTO AND NOT CMAKE_CROSSCOMPILING)
  add_link_options(-fuse-ld=lld LINKER:--threads=1) # ninja keeps the CPUs busy
endif()

add_subdirectory(unit)
add_subdirectory(sim)
add_subdirectory(kmod)
add_subdirectory(model)
add_subdirectory(bench)
add_subdirectory(tidy)
add_subdirectory(docs)
add_subdirectory(fuzz)
add_subdirectory(vm)
add_subdirectory(deploy)
