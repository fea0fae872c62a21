# SPDX-License-Identifier: MIT
add_subdirectory(core/lu)
