/* SPDX-License-Identifier: MIT */
/* The I/O and cryptography behind mdm/core/access. */
#ifndef ASHLAR_MDM_SHELL_ACCESS_H
#define ASHLAR_MDM_SHELL_ACCESS_H

#include "mdm/shell/shell_int.h"

#define SYSLOG_MESSAGE_BYTES 2048

/* password.c: sets the port's hmac and derive. */
void shell_passwords_start(struct mdm_shell *sh);
void shell_passwords_stop(struct mdm_shell *sh);

/* syslog.c */
void shell_syslog_start(struct mdm_shell *sh);
void shell_syslog_stop(struct mdm_shell *sh);
/* Sends the pending records, without blocking, before the service is freed. */
void shell_syslog_flush(struct mdm_shell *sh);

/* syslog_format.c: RFC 5424. Both return the length. */
struct syslog_origin {
	const char *mdm, *system;
	unsigned facility;
};
size_t syslog_format_event(const struct syslog_origin *origin, const Pb__Event *event,
			   char ret_message[SYSLOG_MESSAGE_BYTES]);
size_t syslog_format_audit(const struct syslog_origin *origin, const Pb__AuditRecord *record,
			   char ret_message[SYSLOG_MESSAGE_BYTES]);

#endif
