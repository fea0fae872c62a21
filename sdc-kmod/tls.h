/* SPDX-License-Identifier: GPL-2.0-only */
/*
 * Encryption of TCP links (proto/wire/tls.h). Private to the module.
 *
 *   encrypt.c     the policy: which links are encrypted, and when a connection waits or is renewed
 *   renew.c       replaces a link while it keeps serving
 *   tls.c         one socket: relays its handshake, then sends whole records
 *   tls_agent.c   the queue of handshake steps between the links and the agent
 *   ktls.c        the kernel's TLS
 */
#ifndef ASHLAR_SDC_KMOD_TLS_H
#define ASHLAR_SDC_KMOD_TLS_H

#include <linux/list.h>
#include <linux/net.h>

#include "common/shared/client/path.h"
#include "proto/uapi/ashlar_ctl.h"
#include "proto/wire/tls.h"
#include "transport.h"

/* A link failure that is the agent's fault and not the path's. */
#define ASK_NO_AGENT (-ENOKEY)
#define ASK_AGENT_MS 8000u /* for a step of a handshake; an SDS allows 10 s for all of them */

struct ask_tls_counters {
	u64 encrypted_bytes; /* of volume data */
	u64 handshakes, renewals;
};

/* ------------------------------------------------------------ tls.c: the link's worker */

struct ask_tls;

/* Starts the handshake. Return: 0, and ask_tls_free() is due; or a link failure. */
int ask_tls_new(struct ask_link *link, struct socket *sock, const u8 psk[ASH_TLS_KEY_BYTES],
		struct ask_tls **ret_tls);
/* Return: 0 the socket encrypts; -EINPROGRESS, and ask_link_wake() follows; or a link failure. */
int ask_tls_poll(struct ask_tls *tls);
/* Room for up to @bytes in the next record, to fill at once. Return: its size, or as below. */
int ask_tls_reserve(struct ask_tls *tls, u32 bytes, void **ret_room);
/* Return: 0; -EAGAIN, and ask_link_wake() follows; or a link failure. */
int ask_tls_flush(struct ask_tls *tls);
/* Also releases the socket. */
void ask_tls_free(struct ask_tls *tls);

/* ------------------------------------------------------------ tls_agent.c */

/* One handshake. Zero it and set @link. */
struct ask_tls_job {
	struct ask_link *link;	    /* woken when the agent has answered or ended */
	struct ash_ctl_tls message; /* the link's, except from submit until its answer */
	/* Private. */
	struct list_head entry;
	u8 state;
	u8 slot; /* plus 1; 0: none */
};

void ask_tls_job_submit(struct ask_tls_job *job);
/* Return: 0 the message holds the answer; -EINPROGRESS; ASK_NO_AGENT. */
int ask_tls_job_status(struct ask_tls_job *job);
void ask_tls_job_cancel(struct ask_tls_job *job); /* in any state */

/* Any thread. Detaching fails all handshakes. */
void ask_tls_agent_attach(void);
void ask_tls_agent_detach(void);
bool ask_tls_agent_attached(void);
/* Return: there was a step. */
bool ask_tls_agent_take(struct ash_ctl_tls *ret_step);
int ask_tls_agent_answer(const struct ash_ctl_tls *answer); /* as ASH_CTL_TLS_ANSWER */
extern wait_queue_head_t ask_tls_agent_wait;		    /* woken when there may be a step */

/* ------------------------------------------------------------ ktls.c */

/* Process context that may wait for I/O. Return: 0; -EOPNOTSUPP; -ENOMEM. */
int ask_ktls_load(void);
int ask_ktls_install(struct socket *sock, const struct ash_ctl_tls_traffic *send,
		     const struct ash_ctl_tls_traffic *receive);
void ask_ktls_release(struct socket *sock); /* replaces sock_release() */
void ask_ktls_exit(void);

/* ------------------------------------------------------------ encrypt.c: the connection's worker
 */

/* Module parameters. Values that are 0 or above the default count as the default. */
extern unsigned int ask_rekey_mib, ask_key_limit_mib;

/* Must @conn keep off RDMA, because it can encrypt only TCP? */
bool ask_encrypt_shuns_rdma(const struct ask_conn *conn);
/* What would keep a new link of @conn by @transport from obeying the policy. */
enum ash_path_fault ask_encrypt_foresee(const struct ask_conn *conn, u8 transport);
/* May @conn connect by @transport now? If not, its obstacle says why. */
bool ask_encrypt_admits(struct ask_conn *conn, u8 transport);
/* The agent has not answered a step of @conn's handshake. */
void ask_encrypt_blame_agent(struct ask_conn *conn);
/* What keeps @conn from being encrypted at this moment. */
enum ash_path_fault ask_encrypt_obstacle(const struct ask_conn *conn);
/* Is a new link of @conn, or the successor of its link, overdue because of the agent? */
bool ask_encrypt_lacks_agent(const struct ask_conn *conn);
/* Is the link of @conn, which is up, due for new keys? */
bool ask_encrypt_worn(const struct ask_conn *conn);
/* Has it carried as much as its keys may? */
bool ask_encrypt_spent(const struct ask_conn *conn);

#endif
