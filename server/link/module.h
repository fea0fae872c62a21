/* SPDX-License-Identifier: MIT */
/* The script kernel-module, which builds the kernel client with DKMS. Blocking; builds need root.
 */
#ifndef ASHLAR_SERVER_LINK_MODULE_H
#define ASHLAR_SERVER_LINK_MODULE_H

#include "common/base/err.h"

/*
 * @verb: see the script's usage. Return: ASH_E_NOT_FOUND if the script is not installed;
 * ASH_E_STATE with its reason if it fails.
 */
struct ash_error server_module_run(const char *verb);

#endif
