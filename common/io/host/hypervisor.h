/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_COMMON_IO_HOST_HYPERVISOR_H
#define ASHLAR_COMMON_IO_HOST_HYPERVISOR_H

#include <stdbool.h>

#ifdef __x86_64__
#include <cpuid.h>
#endif

/* Only x86 has a flag that rules out a hypervisor. */
static inline bool ash_may_be_virtual_machine(void)
{
#ifdef __x86_64__
	unsigned eax, ebx, ecx, edx;

	return !__get_cpuid(1, &eax, &ebx, &ecx, &edx) || ecx >> 31;
#else
	return true;
#endif
}

#endif
