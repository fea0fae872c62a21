# SPDX-License-Identifier: MIT
# The guests themselves are no part of ctest: see tests/vm/run.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
add_test(NAME test_vm_console COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/test_console.py)
set_tests_properties(test_vm_console PROPERTIES LABELS unit TIMEOUT 600)
add_test(NAME test_kmod_build COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/test_kmod_build.py)
set_tests_properties(test_kmod_build PROPERTIES LABELS ci TIMEOUT 1800)

add_library(raw_target MODULE raw_target.c)
target_link_libraries(raw_target PRIVATE PkgConfig::RDMACM PkgConfig::IBVERBS)
add_library(strict_verbs MODULE strict_verbs.c)
target_link_libraries(strict_verbs PRIVATE ${CMAKE_DL_LIBS})
set_target_properties(raw_target strict_verbs PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
add_executable(nvme_rdma_probe nvme_rdma_probe.c)
target_link_libraries(nvme_rdma_probe PRIVATE PkgConfig::RDMACM PkgConfig::IBVERBS)
