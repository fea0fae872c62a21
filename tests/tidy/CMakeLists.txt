# SPDX-License-Identifier: MIT
find_package(Python3 REQUIRED COMPONENTS Interpreter)
add_test(NAME tidy COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/tidy.py)
add_test(NAME test_tidy COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/test_tidy.py)
add_test(NAME doc_links COMMAND Python3::Interpreter ${PROJECT_SOURCE_DIR}/tests/docs/test_links.py)
add_test(NAME doc_benchmarks COMMAND Python3::Interpreter ${PROJECT_SOURCE_DIR}/tests/docs/test_benchmarks.py)
add_test(NAME planted_list COMMAND ${PROJECT_SOURCE_DIR}/tests/guards/planted --check)
set_tests_properties(tidy test_tidy doc_links doc_benchmarks planted_list PROPERTIES LABELS unit TIMEOUT 600)
set_property(TEST tidy doc_links doc_benchmarks planted_list APPEND PROPERTY LABELS reads-tree)
