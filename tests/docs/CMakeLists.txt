# SPDX-License-Identifier: MIT
find_package(Python3 REQUIRED COMPONENTS Interpreter)
ashlar_program(parse_commands parse_commands.c)
target_link_libraries(parse_commands PRIVATE ashlar_cli)
add_test(NAME doc_commands COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/test_commands.py)
set_tests_properties(doc_commands PROPERTIES LABELS unit TIMEOUT 600 ENVIRONMENT ASHLAR_BIN=${CMAKE_BINARY_DIR}/bin)
set_property(TEST doc_commands APPEND PROPERTY LABELS reads-tree)
add_custom_target(reference
  COMMAND ashlar_program_cli help --markdown > ${PROJECT_SOURCE_DIR}/docs/reference/commands.md
  DEPENDS ashlar_program_cli)

ashlar_program(print_verdicts print_verdicts.c)
target_link_libraries(print_verdicts PRIVATE ashlar_sds_core)
set(verdicts_page ${PROJECT_SOURCE_DIR}/docs/internals/block-verdicts.md)
add_test(NAME doc_verdicts COMMAND sh -c "\"$0\" | diff -u \"$1\" -" $<TARGET_FILE:print_verdicts> ${verdicts_page})
set_tests_properties(doc_verdicts PROPERTIES LABELS "unit;reads-tree" TIMEOUT 600)
add_custom_target(verdicts COMMAND print_verdicts > ${verdicts_page} DEPENDS print_verdicts)

ashlar_program(print_codes print_codes.c)
target_link_libraries(print_codes PRIVATE ashlar_health)
set(codes_page ${PROJECT_SOURCE_DIR}/docs/reference/codes.md)
add_test(NAME doc_codes COMMAND sh -c "\"$0\" < \"$1\" | diff -u \"$1\" -" $<TARGET_FILE:print_codes> ${codes_page})
set_tests_properties(doc_codes PROPERTIES LABELS "unit;reads-tree" TIMEOUT 600)
add_custom_target(codes COMMAND print_codes < ${codes_page} > codes.md COMMAND cp codes.md ${codes_page} DEPENDS print_codes)
