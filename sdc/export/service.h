/* SPDX-License-Identifier: MIT */
/*
 * The process around a front end that serves a list of volumes: client identity, startup order,
 * security policy, signals, shutdown and exit codes. One reactor, on the calling thread.
 */
#ifndef ASHLAR_SDC_EXPORT_SERVICE_H
#define ASHLAR_SDC_EXPORT_SERVICE_H

#include "common/io/host/daemon.h"
#include "sdc/export/attachment.h"
#include "sdc/export/options.h"

struct sdc_service;

struct sdc_front_end {
	const char *name; /* the subcommand, and the prefix of its log events */
	/* Ends the refusal of an unauthenticated listener: the options that add authentication. */
	const char *auth_advice;
	bool needs_serials; /* its clients see sdc_export.serial */
	/*
	 * Initialises each attachment's binding and claims the addresses, but accepts nobody. This
	 * precedes the opens, so that an accidental second instance fences nothing.
	 */
	struct ash_error (*listen)(struct sdc_service *svc);
	/* May refuse the opened volumes, before ready(). May be NULL. */
	struct ash_error (*opened)(struct sdc_service *svc);
	/* Every volume is open: accept clients and log event=NAME_ready. */
	void (*ready)(struct sdc_service *svc);
	/* Once per reactor turn, after completions. */
	void (*turn)(struct sdc_service *svc);
	/* Closes the listeners at once, drains and ends every session, then calls @done. */
	void (*stop)(struct sdc_service *svc, void (*done)(void *arg), void *arg);
	uint32_t (*in_flight)(const struct sdc_service *svc);
	/* Undoes listen(), also one that failed. */
	void (*release)(struct sdc_service *svc);
};

/* The front end sets the first two members, zeroes the rest, and embeds it in its own state. */
struct sdc_service {
	const struct sdc_front_end *front;
	const struct sdc_service_opts *opts;
	struct sdc_client client;
	uint64_t map_version;		    /* that the attachments have seen */
	struct sdc_attachment *attachments; /* one per volume, in order */

	const char *exposed; /* see sdc_service_expose() */
	size_t opened, to_close;
	bool stopping;
	bool bound; /* an earlier process left a binding or an owner */
	int code;
	struct ash_daemon_signals signals;
	ev_timer grace, mode_wait;
};

/**
 * sdc_service_run() - serves until SIGTERM or SIGINT, then completes I/O in flight. A second
 * signal, or I/O still in flight after 25 s, exits the process at once.
 * Return: exit code: 0 done, 1 refused (no such volume, not mapped), 2 usage, 3 unreachable,
 * 4 internal, 5 every volume was taken over. The reason is on stderr.
 */
int sdc_service_run(struct sdc_service *svc);

/* Prints @message. Return: the exit code of the first failure, which is @code if none preceded. */
int sdc_service_fail(struct sdc_service *svc, int code, const char *message);

/*
 * From listen(): @address admits network clients without authentication. A cluster that enforces
 * security then refuses the start, unless opts->insecure is set. @address must stay valid.
 */
void sdc_service_expose(struct sdc_service *svc, const char *address);

#endif
