# SPDX-License-Identifier: MIT
set(console_api ${CMAKE_SOURCE_DIR}/gateway/console_api)
ashlar_dependency(SODIUM libsodium)
ashlar_unit_test(test_history SOURCES test_history.c ${console_api}/history.c LIBS ashlar_map PkgConfig::JANSSON m)
ashlar_unit_test(test_copies SOURCES test_copies.c ${console_api}/copies.c LIBS ashlar_map)
ashlar_unit_test(test_pb_json SOURCES test_pb_json.c ${console_api}/pb_json.c ${console_api}/map_text.c
  LIBS ashlar_map PkgConfig::JANSSON PkgConfig::SODIUM)
ashlar_unit_test(test_health SOURCES test_health.c ${console_api}/pb_json.c
  LIBS ashlar_health PkgConfig::JANSSON PkgConfig::SODIUM)
