# SPDX-License-Identifier: MIT
"""The CSI driver under test, and stand-ins for what surrounds it."""
