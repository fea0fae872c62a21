# SPDX-License-Identifier: MIT
# The Python client. python/ in the build directory becomes a complete source tree, from which pip builds a wheel.
set(ASHLAR_PYTHON_DIR lib/python3/dist-packages CACHE STRING "Where the Python client is installed, below the prefix")
find_program(ASHLAR_PYTHON python3 HINTS /usr/bin)
if(NOT ASHLAR_PYTHON OR CMAKE_CROSSCOMPILING)
  message(STATUS "The Python client is left out: its generator needs python3, and runs ashlar-gateway")
  add_custom_target(python-client)
  return()
endif()

set(tree ${CMAKE_BINARY_DIR}/python)
file(GLOB sources CONFIGURE_DEPENDS ashlar_api/*.py)
add_custom_command(OUTPUT ${tree}/ashlar_api/problems.py
  COMMAND ${ASHLAR_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/generate.py $<TARGET_FILE:ashlar-gateway> ${tree}
  DEPENDS ashlar-gateway generate.py pyproject.toml ${sources}
  COMMENT "Generating the Python client")
add_custom_target(python-client ALL DEPENDS ${tree}/ashlar_api/problems.py)
install(DIRECTORY ${tree}/ashlar_api DESTINATION ${ASHLAR_PYTHON_DIR} OPTIONAL PATTERN __pycache__ EXCLUDE)
