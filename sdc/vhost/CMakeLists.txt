# SPDX-License-Identifier: MIT
# The device has no sockets and no reactor, so the fuzzer can drive it.
ashlar_library(ashlar_vhost_device blk.c device.c memory.c messages.c queue.c ring.c)
target_link_libraries(ashlar_vhost_device PUBLIC ashlar_export)
ashlar_library(ashlar_vhost connection.c main.c reservation.c)
target_link_libraries(ashlar_vhost PUBLIC ashlar_vhost_device ashlar_export_service)
