# SPDX-License-Identifier: MIT
"""The controller plugin. It manages volumes through the native API, and keeps its state in their labels."""
