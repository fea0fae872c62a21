# SPDX-License-Identifier: MIT
add_subdirectory(base)  # ashlar_base: containers, errors, timers, checksums; also common/shared, common/port
target_sources(ashlar_base PRIVATE shared/client/path.c shared/client/path_quality.c)
add_subdirectory(map)   # ashlar_map
add_subdirectory(attr)  # ashlar_attr: attribute tables
add_subdirectory(health)  # ashlar_health: states and alerts, for the CLI and the gateway
add_subdirectory(view)  # ashlar_view: what the CLI, the API and the gauges show
add_subdirectory(tls)   # ashlar_tls: certificates, credentials files, TLS sessions
add_subdirectory(io)    # ashlar_io: reactor, TCP, disks, control sockets
add_subdirectory(mgmt)  # ashlar_mgmt: control-plane client
