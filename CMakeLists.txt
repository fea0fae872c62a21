# SPDX-License-Identifier: MIT
cmake_minimum_required(VERSION 3.25)
project(ashlar VERSION 0.1.0 LANGUAGES C)

include(cmake/Options.cmake)
include(cmake/Dependencies.cmake)
include(cmake/Targets.cmake)

enable_testing()

add_subdirectory(proto)
add_subdirectory(common)
add_subdirectory(mdm)
add_subdirectory(sds)
add_subdirectory(sdc)
add_subdirectory(simulate)
add_subdirectory(cli)
add_subdirectory(gateway)
add_subdirectory(tests)
include(cmake/Install.cmake)
