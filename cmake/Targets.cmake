# SPDX-License-Identifier: MIT

# ashlar_folder_sources(VARIABLE folders...): the C files directly in these folders. A new file reruns CMake.
function(ashlar_folder_sources variable)
  list(TRANSFORM ARGN APPEND /*.c OUTPUT_VARIABLE patterns)
  file(GLOB found CONFIGURE_DEPENDS ${patterns})
  set(${variable} ${found} PARENT_SCOPE)
endfunction()

# ashlar_tree_sources(VARIABLE folders...): the same, with their subfolders.
function(ashlar_tree_sources variable)
  list(TRANSFORM ARGN APPEND /*.c OUTPUT_VARIABLE patterns)
  file(GLOB_RECURSE found CONFIGURE_DEPENDS ${patterns})
  set(${variable} ${found} PARENT_SCOPE)
endfunction()

# ashlar_library(NAME sources... ): a static library with the project's flags.
function(ashlar_library name)
  add_library(${name} STATIC ${ARGN})
  target_link_libraries(${name} PUBLIC ashlar_flags)
  set_target_properties(${name} PROPERTIES POSITION_INDEPENDENT_CODE ON)
endfunction()

# ashlar_program(NAME sources...): ends up in build/bin.
function(ashlar_program name)
  add_executable(${name} ${ARGN})
  target_link_libraries(${name} PRIVATE ashlar_flags)
endfunction()

# ashlar_objects_of(VARIABLE OWNER names...): the objects that the target OWNER compiles from NAME.c, for use as sources.
function(ashlar_objects_of variable owner)
  list(JOIN ARGN | names)
  set(${variable} "$<FILTER:$<TARGET_OBJECTS:${owner}>,INCLUDE,/(${names})[.]c[.]o$>" PARENT_SCOPE)
endfunction()

# ashlar_test_support(TARGET sources...): adds files that several test programs share. Each is compiled once, with the
# options and include paths of the first target that names it, so call this after target_link_libraries().
function(ashlar_test_support target)
  get_target_property(libraries ${target} LINK_LIBRARIES)
  foreach(source ${ARGN})
    if(source MATCHES "[.]c$")
      cmake_path(ABSOLUTE_PATH source NORMALIZE)
      cmake_path(RELATIVE_PATH source BASE_DIRECTORY ${PROJECT_SOURCE_DIR} OUTPUT_VARIABLE object)
      string(MAKE_C_IDENTIFIER ${object} object)
      if(NOT TARGET ${object})
        add_library(${object} OBJECT ${source})
        target_link_libraries(${object} PRIVATE ${libraries})
        target_compile_options(${object} PRIVATE $<TARGET_PROPERTY:${target},COMPILE_OPTIONS>)
      endif()
      set(source $<TARGET_OBJECTS:${object}>)
    endif()
    target_sources(${target} PRIVATE ${source})
  endforeach()
endfunction()

# ashlar_unit_test(NAME SOURCES a.c b.c LIBS x y): cmocka test program, run by ctest.
# The first source has the cases. It takes longer to optimize than to run.
function(ashlar_unit_test name)
  cmake_parse_arguments(T "" "TIMEOUT" "SOURCES;LIBS" ${ARGN})
  list(POP_FRONT T_SOURCES cases)
  add_executable(${name} ${cases})
  target_compile_options(${name} PRIVATE ${ASHLAR_TEST_CASE_FLAGS})
  target_link_libraries(${name} PRIVATE ashlar_flags ${T_LIBS} cmocka)
  ashlar_test_support(${name} ${T_SOURCES})
  add_test(NAME ${name} COMMAND ${name})
  if(NOT T_TIMEOUT)
    set(T_TIMEOUT 600) # a minute at most on a machine of its own; this is for what hangs
  endif()
  if(ASHLAR_SANITIZE) # a sanitizer makes it many times slower
    math(EXPR T_TIMEOUT "${T_TIMEOUT} * 6")
  endif()
  set_tests_properties(${name} PROPERTIES TIMEOUT ${T_TIMEOUT} LABELS unit)
endfunction()

# ashlar_ci_tests(names...): these tests of the current folder run from `./run-tests --ci` on.
function(ashlar_ci_tests)
  set_property(TEST ${ARGN} APPEND PROPERTY LABELS ci)
endfunction()
