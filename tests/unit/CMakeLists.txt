# SPDX-License-Identifier: MIT
# One folder per room; each has its own list.
foreach(room base io map mdm mdm_shell sds sds_shell sdc sdr sdt simulate cli gateway)
  add_subdirectory(${room})
endforeach()
foreach(name shutdown leader_site)
  ashlar_unit_test(test_mdm_${name} SOURCES mdm/test_${name}.c mdm/desk.c mdm/cmd.c LIBS ashlar_mdm_core)
endforeach()
