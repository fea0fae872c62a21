/* SPDX-License-Identifier: MIT */
/* Files of variables, as systemd's EnvironmentFile reads them. Blocking; any thread. */
#ifndef ASHLAR_COMMON_IO_HOST_ENV_FILE_H
#define ASHLAR_COMMON_IO_HOST_ENV_FILE_H

/* The last assignment counts. NULL if it is absent or empty; otherwise the caller frees it. */
char *ash_env_file_get(const char *path, const char *name);

#endif
