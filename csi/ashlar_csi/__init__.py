# SPDX-License-Identifier: MIT
"""Ashlar's driver for the Container Storage Interface."""
