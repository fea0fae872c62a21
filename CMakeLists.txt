# SPDX-License-Identifier: MIT
cmake_minimum_required(VERSION 3.25)
project(ashlar VERSION 0.4.0 LANGUAGES C)

include(cmake/Options.cmake)
include(cmake/Dependencies.cmake)
include(cmake/Targets.cmake)

enable_testing()

add_subdirectory(proto)
add_subdirectory(common)
add_subdirectory(mdm)
add_subdirectory(sds)
add_subdirectory(sdc)
add_subdirectory(sdr)
add_subdirectory(sdt)
add_subdirectory(simulate)
add_subdirectory(cli)
add_subdirectory(gateway)
if(ASHLAR_TESTS)
  add_subdirectory(tests)
endif()
include(cmake/Install.cmake)
