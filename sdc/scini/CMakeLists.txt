# SPDX-License-Identifier: MIT
# Optional, because it conflicts with ScaleIO's own client: cmake --install build --component scaleio
pkg_check_modules(FUSE3 IMPORTED_TARGET fuse3)
if(NOT FUSE3_FOUND)
  return()
endif()
ashlar_program(ashlar-scini main.c)
target_link_libraries(ashlar-scini PRIVATE ashlar PkgConfig::FUSE3)

set(optional COMPONENT scaleio EXCLUDE_FROM_ALL)
set(bin /opt/emc/scaleio/sdc/bin) # clients hard-code this path
if(NOT ASHLAR_ENV_DIR)
  set(ASHLAR_ENV_DIR /etc/default)
endif()
configure_file(ashlar-scini.service.in ashlar-scini.service @ONLY)
install(TARGETS ashlar-scini RUNTIME DESTINATION ${bin} ${optional})
install(PROGRAMS drv_cfg DESTINATION ${bin} ${optional})
install(FILES 61-ashlar-scaleio.rules DESTINATION lib/udev/rules.d ${optional})
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/ashlar-scini.service DESTINATION lib/systemd/system ${optional})
