# SPDX-License-Identifier: MIT
# Not net-snmp's pkg-config module: that also links snmpd's own MIB implementations.
find_library(NETSNMP_AGENT netsnmpagent REQUIRED)
find_library(NETSNMP netsnmp REQUIRED)

ashlar_program(ashlar-snmp agent.c main.c mib.c values.c watch.c)
target_link_libraries(ashlar-snmp PRIVATE ashlar_gateway_base ${NETSNMP_AGENT} ${NETSNMP})

install(TARGETS ashlar-snmp RUNTIME DESTINATION ${CMAKE_INSTALL_SBINDIR})
install(FILES ASHLAR-MIB.txt DESTINATION ${CMAKE_INSTALL_DATADIR}/snmp/mibs)
