# SPDX-License-Identifier: MIT
add_subdirectory(core)
add_subdirectory(lib)
add_subdirectory(export)
add_subdirectory(nbd)
add_subdirectory(vhost)
add_subdirectory(agent)
add_subdirectory(load)
add_subdirectory(scini)
