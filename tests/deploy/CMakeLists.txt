# SPDX-License-Identifier: MIT
# What an operator meets besides the programs: completion, installation, units.
find_package(Python3 REQUIRED COMPONENTS Interpreter)

# deploy_test(NAME seconds): NAME.py of this folder, against the programs of this build.
function(deploy_test name seconds)
  add_test(NAME ${name} COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/${name}.py)
  if(ASHLAR_SANITIZE)
    math(EXPR seconds "${seconds} * 6")
  endif()
  set_tests_properties(${name} PROPERTIES LABELS unit TIMEOUT ${seconds} ENVIRONMENT
    "ASHLAR_BUILD=${CMAKE_BINARY_DIR};ASHLAR_BIN=${CMAKE_RUNTIME_OUTPUT_DIRECTORY};ASHLAR_CMAKE=${CMAKE_COMMAND}")
endfunction()

deploy_test(test_package_lists 120)
deploy_test(test_packaged_settings 60)
deploy_test(test_wait_for_volumes 120)
if(TARGET ashlar_program_cli)
  deploy_test(test_completion 600)
  deploy_test(test_install 600)
endif()
