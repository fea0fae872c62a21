// SPDX-License-Identifier: MIT
#include "common/mgmt/machine.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/server_id.h"
#include "common/io/host/kernel_tag.h"

#define MACHINE_ID_DIGITS 32

static Pb__Machine machine = PB__MACHINE__INIT;
static char hostname[256];

/* Only a hash leaves the machine, because systemd treats the id as confidential. */
static uint64_t read_id(void)
{
	char text[MACHINE_ID_DIGITS + 1] = "";
	int fd = open("/etc/machine-id", O_RDONLY | O_CLOEXEC);
	ssize_t length;

	if (fd < 0)
		return 0;
	length = read(fd, text, MACHINE_ID_DIGITS);
	close(fd);
	if (length != MACHINE_ID_DIGITS || strspn(text, "0123456789abcdef") != MACHINE_ID_DIGITS)
		return 0;
	return ash_server_id("machine-id", text);
}

static void describe(void)
{
	const char *given = secure_getenv("ASHLAR_MACHINE");

	if (given && *given) {
		snprintf(hostname, sizeof(hostname), "%s", given);
		machine.id = ash_server_id("name", hostname);
	} else {
		if (gethostname(hostname, sizeof(hostname) - 1))
			hostname[0] = '\0';
		machine.id = read_id();
	}
	machine.hostname = hostname;
	machine.release = (char *)ASHLAR_VERSION;
	machine.boot = ash_kernel_tag();
}

const Pb__Machine *ash_machine(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, describe);
	return &machine;
}

void ash_machine_set_certificate(uint64_t expires_unix_s)
{
	machine.certificate_expires_unix_s = expires_unix_s;
}
