/* SPDX-License-Identifier: MIT */
/* Tells whoever started this process, if it wants to know, how far it is: systemd's Type=notify. */
#ifndef ASHLAR_COMMON_IO_HOST_NOTIFY_H
#define ASHLAR_COMMON_IO_HOST_NOTIFY_H

/**
 * ash_notify() - one datagram to $NOTIFY_SOCKET; without that nothing happens.
 * @state: "READY=1" or "STOPPING=1", as sd_notify(3) has them.
 * Any thread; does not block. What cannot be told is told to nobody: the starter's own time-out
 * covers that.
 */
void ash_notify(const char *state);

#endif
