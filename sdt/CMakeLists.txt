# SPDX-License-Identifier: MIT
add_subdirectory(core/lu)
add_subdirectory(core/node)
add_subdirectory(core/nvme)
add_subdirectory(core/scsi)
add_subdirectory(core/iscsi)
add_subdirectory(shell)
