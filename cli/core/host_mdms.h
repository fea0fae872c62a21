/* SPDX-License-Identifier: MIT */
/* The MDM addresses in this host's settings files, for shells that have no $ASHLAR_MDM. */
#ifndef ASHLAR_CLI_CORE_HOST_MDMS_H
#define ASHLAR_CLI_CORE_HOST_MDMS_H

/*
 * ASHLAR_MDM of the file "ashlar" in @directory, else of a daemon's file, else the --listen address
 * of the MDM there. NULL if none is readable; otherwise the caller frees it.
 */
char *cli_host_mdms(const char *directory);
/*
 * @mdms, and the other members that the SDS with the state directory @sds_dir has learned since it
 * was started with that list. The caller frees it.
 */
char *cli_host_members(const char *mdms, const char *sds_dir);

#endif
