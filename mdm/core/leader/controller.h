/* SPDX-License-Identifier: MIT */
/*
 * A controller is one concern of the MDM, with its unreplicated state, its periodic work and its
 * part of the status. It defines `NAME_controller`, and mdm/core/controllers.c lists it.
 */
#ifndef ASHLAR_MDM_CORE_LEADER_CONTROLLER_H
#define ASHLAR_MDM_CORE_LEADER_CONTROLLER_H

#include "mdm/core/mdm.h"

/* The parts of the status. Within a part, controllers report in the order of the list. */
enum report_part {
	REPORT_SERVICES, /* the default; after the SDSs and devices, before the MDMs */
	REPORT_DATA,	 /* directly after the pools */
	REPORT_OUTAGES,	 /* before the SDSs and devices, whose absence it explains */
	REPORT_LAST,	 /* sees and may mark all other reasons */
};

/**
 * struct controller - every member is optional.
 * @state_bytes: its state exists as long as the service, on followers too, at a fixed address.
 * @start: completes the zeroed state, for a new service and for each leadership.
 * @release: frees what the state owns, before it is zeroed or freed.
 * @keeps_state: the state is not zeroed for a new leadership, because calls in flight refer to
 *	it. @release clears the rest.
 * @tick: runs every SVC_TICK_MS on a leader that serves a system.
 * @before_calls: @tick runs before the waiting requests are polled, which may depend on it.
 * @report: adds health reasons and figures to the status, on any MDM.
 */
struct controller {
	size_t state_bytes;
	void (*start)(struct mdm_service *svc);
	void (*release)(struct mdm_service *svc);
	bool keeps_state;
	void (*tick)(struct mdm_service *svc, uint64_t now);
	bool before_calls;
	void (*report)(struct mdm_service *svc, Pb__QueryReply *q);
	enum report_part part;
};

void *controller_state(const struct mdm_service *svc, const struct controller *c);

/* Defines NAME_of(), which returns the state of NAME_controller. */
#define CONTROLLER_STATE(name, tag)                                                                \
	extern const struct controller name##_controller;                                          \
	static inline struct tag *name##_of(const struct mdm_service *svc)                         \
	{                                                                                          \
		return controller_state(svc, &name##_controller);                                  \
	}

/* Gives @c the state of a new leader. */
void controller_reset(struct mdm_service *svc, const struct controller *c);

/* For the service. @list ends with NULL. */
void controllers_init(struct mdm_service *svc, const struct controller *const *list);
void controllers_reset(struct mdm_service *svc);
void controllers_done(struct mdm_service *svc);
void controllers_tick(struct mdm_service *svc, bool before_calls, uint64_t now);
void controllers_report(struct mdm_service *svc, enum report_part part, Pb__QueryReply *q);

#endif
