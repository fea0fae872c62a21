# SPDX-License-Identifier: MIT
include(GNUInstallDirs)

# Only the daemon needs this protocol, so it is not part of ashlar_proto.
set(definition ${CMAKE_SOURCE_DIR}/proto/mgmt/sdr_link.proto)
set(generated ${CMAKE_BINARY_DIR}/gen/proto/mgmt/sdr_link.pb-c)
add_custom_command(
  OUTPUT ${generated}.c ${generated}.h
  COMMAND ${PROTOC_C} --proto_path=${CMAKE_SOURCE_DIR} --c_out=${CMAKE_BINARY_DIR}/gen ${definition}
  DEPENDS ${definition} ashlar_proto
  VERBATIM)
add_library(ashlar_sdr_proto STATIC ${generated}.c)
target_link_libraries(ashlar_sdr_proto PUBLIC ashlar_proto)
set_target_properties(ashlar_sdr_proto PROPERTIES POSITION_INDEPENDENT_CODE ON)

ashlar_folder_sources(core core)
ashlar_library(ashlar_sdr_core ${core})
target_link_libraries(ashlar_sdr_core PUBLIC ashlar_sdr_proto ashlar_map PkgConfig::ZSTD)

ashlar_folder_sources(shell shell)
ashlar_program(ashlar-sdr ${shell})
target_link_libraries(ashlar-sdr PRIVATE ashlar_sdr_core ashlar_backup ashlar_mgmt Threads::Threads)
install(TARGETS ashlar-sdr RUNTIME DESTINATION ${CMAKE_INSTALL_SBINDIR})
