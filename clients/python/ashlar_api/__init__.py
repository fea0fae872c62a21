# SPDX-License-Identifier: MIT
"""A typed client of Ashlar's management API. The build generates the modules client, models and problems."""
from .client import Client as Client  # noqa: F401
from .errors import *  # noqa: F401, F403
from .models import VERSION
from .problems import *  # noqa: F401, F403
from .transport import UNSET as UNSET, Unset as Unset  # noqa: F401

__version__ = VERSION
