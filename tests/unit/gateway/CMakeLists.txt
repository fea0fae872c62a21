# SPDX-License-Identifier: MIT
foreach(name history copies pb_json map_text)
  ashlar_objects_of(${name} ashlar-gateway console_api/${name})
endforeach()
ashlar_dependency(SODIUM libsodium)
ashlar_unit_test(test_history SOURCES test_history.c ${history} LIBS ashlar_map PkgConfig::JANSSON m)
ashlar_unit_test(test_copies SOURCES test_copies.c ${copies} LIBS ashlar_map)
ashlar_unit_test(test_pb_json SOURCES test_pb_json.c ${pb_json} ${map_text}
  LIBS ashlar_map PkgConfig::JANSSON PkgConfig::SODIUM)
ashlar_unit_test(test_health SOURCES test_health.c ${pb_json}
  LIBS ashlar_health PkgConfig::JANSSON PkgConfig::SODIUM)
