# SPDX-License-Identifier: MIT
"""The node plugin. It connects, formats and mounts volumes, and has no access to the management API."""
