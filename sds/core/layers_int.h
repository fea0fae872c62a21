/* SPDX-License-Identifier: MIT */
/* Assembles the layers into one reactor. For the top of sds/core and its tests. */
#ifndef ASHLAR_SDS_CORE_LAYERS_INT_H
#define ASHLAR_SDS_CORE_LAYERS_INT_H

#include "sds/core/control/control.h"
#include "sds/core/sds.h"

#define REST_TICK_MS 200u   /* while nothing is going on */
#define REST_AFTER_MS 1000u /* since the last operation */

/* The state that struct sds points to. */
struct sds_layers {
	struct sds_network network;
	struct sds_repair repair;
	struct sds_seal seal;
	struct sds_control control;
};

/* layers.c */
/* Binds the event tables and @layers, which must be zeroed and live as long as @s. */
void sds_wire(struct sds *s, struct sds_layers *layers);
/* A zeroed, wired context, to be released with free(); NULL if out of memory. */
struct sds *sds_alloc(void);

/* dispatch.c */
void session_message(struct sds_session *ses, struct ash_msg *msg);
void pg_turn(struct sds *s);

#endif
