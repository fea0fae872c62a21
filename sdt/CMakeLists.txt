# SPDX-License-Identifier: MIT
add_subdirectory(core/lu)
add_subdirectory(core/node)
add_subdirectory(core/nvme)
