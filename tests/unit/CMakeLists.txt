# SPDX-License-Identifier: MIT
# One folder per room; each has its own list.
foreach(room base attr io map mdm mdm_shell sds sds_shell sdc sdr sdt simulate cli gateway)
  add_subdirectory(${room})
endforeach()
