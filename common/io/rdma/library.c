// SPDX-License-Identifier: MIT
#include "common/io/rdma/library.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stdio.h>

struct ash_rdma_library ash_rdma_lib;
static char failure[256];

/* The global scope comes first, as for a linked library, so that LD_PRELOAD keeps working. */
static void *find(void *library, const char *name)
{
	void *function = dlsym(RTLD_DEFAULT, name);

	if (!function)
		function = dlsym(library, name);
	if (!function)
		snprintf(failure, sizeof(failure), "the RDMA libraries lack %s", name);
	return function;
}

static void load(void)
{
	/* A lookup in it also searches its dependency, libibverbs. */
	void *library = dlopen("librdmacm.so.1", RTLD_NOW);

	if (!library) {
		snprintf(failure, sizeof(failure), "%s", dlerror());
		return;
	}
#define FIND(name) *(void **)&ash_rdma_lib.name = find(library, #name);
	ASH_RDMA_FUNCTIONS(FIND)
}

const char *ash_rdma_load(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, load);
	return *failure ? failure : NULL;
}
