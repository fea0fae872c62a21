# SPDX-License-Identifier: MIT
add_subdirectory(core)
add_subdirectory(shell)
include(GNUInstallDirs)
install(PROGRAMS ${CMAKE_SOURCE_DIR}/deploy/ashlar-luks DESTINATION ${CMAKE_INSTALL_SBINDIR})
