"""Written by Regrow. Keeps Django's debug pages from visitors, whichever command starts the app. They show its settings and code.

All else that depends on `DEBUG` stays, such as the serving of uploads.
"""

import os
import sys

DEBUG_VARIABLES = ("DEBUG", "DJANGO_DEBUG")
ERROR_HANDLER = "django.core.handlers.exception"


class WithoutDebug:
    """The settings as the error handler sees them."""

    DEBUG = False

    def __init__(self, settings: object) -> None:
        self.settings = settings

    def __getattr__(self, name: str) -> object:
        return getattr(self.settings, name)


class HandlerFinder:
    """Finds no module. It changes the error handler at the first import after that is loaded."""

    def find_spec(self, *_: object) -> None:
        handler = getattr(sys.modules.get(ERROR_HANDLER), "__dict__", {})
        # `isinstance` would load the lazy settings, which imports again.
        if "settings" in handler and type(handler["settings"]) is not WithoutDebug:
            handler["settings"] = WithoutDebug(handler["settings"])


if not any(name in os.environ for name in DEBUG_VARIABLES):
    sys.meta_path.insert(0, HandlerFinder())
