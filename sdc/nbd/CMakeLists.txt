# SPDX-License-Identifier: MIT
# The server alone knows nothing of the data client; tests put memory behind it.
ashlar_library(ashlar_nbd_server batching.c conn.c negotiate.c server.c tls.c transmit.c)
target_link_libraries(ashlar_nbd_server PUBLIC ashlar_export ashlar_base ashlar_ctl ashlar_ev PkgConfig::GNUTLS)
ashlar_library(ashlar_nbd main.c)
target_link_libraries(ashlar_nbd PUBLIC ashlar_nbd_server ashlar_export_service)
