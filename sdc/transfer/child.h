/* SPDX-License-Identifier: MIT */
/* A program that a transfer runs. It is killed if the calling thread ends. */
#ifndef ASHLAR_SDC_TRANSFER_CHILD_H
#define ASHLAR_SDC_TRANSFER_CHILD_H

#include "sdc/transfer/transfer.h"

#define ASH_CHILD_NOT_FOUND 127

struct ash_child {
	pid_t pid; /* 0 unless it must be waited for */
	int out, errors;
	bool cleans_up;
	char complaint[300]; /* after the wait: the start of its standard error, on one line */
};

struct ash_child_setup {
	int input, passed;	  /* its descriptors 0 and 3; -1 for none */
	char *const *environment; /* NULL: this process's */
	const char *directory;	  /* NULL: this process's */
	bool cleans_up;		  /* on SIGINT, so it gets that before it is killed */
	bool paced; /* each write to its output waits until the previous one is read */
};

struct ash_error ash_child_spawn(struct ash_child *c, const char *const argv[],
				 const struct ash_child_setup *setup);
/* @passed: becomes the child's descriptor 3; -1 for none. */
struct ash_error ash_child_start(struct ash_child *c, const char *const argv[], int passed);
/* Passes each line of its standard output to @take, in constant memory. Long lines are split. */
void ash_child_read_lines(struct ash_child *c, const struct ash_transfer_env *env,
			  void (*take)(void *arg, const char *line), void *arg);
/* Ends it, without reading its output. It must still be waited for. */
void ash_child_stop(const struct ash_child *c);
/*
 * Waits for its end; a cancellation kills it. Returns the exit code, or -1 if it was killed.
 * @ret_output: its standard output, to be freed; may be NULL.
 */
int ash_child_wait(struct ash_child *c, const struct ash_transfer_env *env, char **ret_output);

#endif
