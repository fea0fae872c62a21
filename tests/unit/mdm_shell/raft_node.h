/* SPDX-License-Identifier: MIT */
/* A Raft member under test, which records the commands that it applies. */
#ifndef ASHLAR_TESTS_UNIT_MDM_SHELL_RAFT_NODE_H
#define ASHLAR_TESTS_UNIT_MDM_SHELL_RAFT_NODE_H

#include <ev.h>

#include "mdm/shell/raft/raft_int.h"

#define ENTRIES 100

struct node {
	struct ev_loop *loop;
	struct mdm_raft *raft;
	bool leads, in_call;
	uint64_t last_index;
	/* Every applied command: length and bytes. */
	uint8_t seen[ENTRIES * 4][256];
	size_t length[ENTRIES * 4], count;
	unsigned done, good;
};

/* For mkdtemp(). */
#define PLACE                                                                                      \
	"/tmp/ashlar-raft-"                                                                        \
	"XX"                                                                                       \
	"XX"                                                                                       \
	"XX"

extern const struct mdm_raft_events events;
extern const uint8_t a_system[16];

void remove_tree(const char *dir);
/* Creates an event loop and a directory. @dir has room for PLACE. */
struct node *node_new(char *dir);
void node_free(struct node *n, const char *dir);
const char *on_apply(void *arg, const uint8_t *data, size_t bytes, uint64_t index);
uint8_t *on_snapshot(void *arg, size_t *ret_bytes);
struct ash_error on_restore(void *arg, const uint8_t *data, size_t bytes);
void on_role(void *arg, bool leads, uint64_t leader);
void on_fatal(void *arg, const char *why);
void on_done(void *arg, int result);
void too_long(struct ev_loop *loop, ev_timer *w, int revents);
void run(struct node *n);
void open_node(struct node *n, const char *dir, unsigned port);
void propose(struct node *n);
void on_one_done(void *arg, int result);
const char *ignore(void *arg, const uint8_t *data, size_t bytes, uint64_t index);

#endif
