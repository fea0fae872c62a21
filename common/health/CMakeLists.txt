# SPDX-License-Identifier: MIT
# The daemons never see these messages, so they are not part of ashlar_proto.
set(definition ${CMAKE_SOURCE_DIR}/proto/mgmt/alert.proto)
set(generated ${CMAKE_BINARY_DIR}/gen/proto/mgmt/alert.pb-c)
add_custom_command(
  OUTPUT ${generated}.c ${generated}.h
  COMMAND ${PROTOC_C} --proto_path=${CMAKE_SOURCE_DIR} --c_out=${CMAKE_BINARY_DIR}/gen ${definition}
  DEPENDS ${definition} ashlar_proto
  VERBATIM)
add_library(ashlar_alert_proto STATIC ${generated}.c)
target_link_libraries(ashlar_alert_proto PUBLIC ashlar_proto)
set_target_properties(ashlar_alert_proto PROPERTIES POSITION_INDEPENDENT_CODE ON)

ashlar_library(ashlar_health advice.c alerts.c codes.c hardware.c load.c objects.c risk.c servers.c
  states.c)
target_link_libraries(ashlar_health PUBLIC ashlar_alert_proto ashlar_base ashlar_map)
