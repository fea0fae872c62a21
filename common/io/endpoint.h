/* SPDX-License-Identifier: MIT */
/* The former path of common/io/host/endpoint.h. */
#ifndef ASHLAR_COMMON_IO_ENDPOINT_H
#define ASHLAR_COMMON_IO_ENDPOINT_H

#include "common/io/host/endpoint.h"

#endif
