"""Written by Regrow. Keeps Django's debug pages from visitors, whichever command starts the app. They show its settings and code.

All else that depends on `DEBUG` stays, such as the serving of uploads.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import ModuleType

DEBUG_VARIABLES = ("DEBUG", "DJANGO_DEBUG")
TRUE_WORDS = ("1", "on", "true", "yes")
ERROR_HANDLERS = ("django.core.handlers.exception", "django.views.csrf")


class WithoutDebug:
    """The settings as the error handlers see them."""

    DEBUG = False

    def __init__(self, settings: object) -> None:
        self.settings = settings

    def __getattr__(self, name: str) -> object:
        return getattr(self.settings, name)


class HandlerLoader(SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        vars(module)["settings"] = WithoutDebug(module.settings)


class HandlerFinder:
    def find_spec(self, name: str, path: Sequence[str] | None, _target: ModuleType | None = None) -> ModuleSpec | None:
        spec = PathFinder.find_spec(name, path) if name in ERROR_HANDLERS else None
        if spec and spec.origin:
            spec.loader = HandlerLoader(name, spec.origin)
        return spec


if not any(os.environ.get(name, "").lower() in TRUE_WORDS for name in DEBUG_VARIABLES):
    sys.meta_path.insert(0, HandlerFinder())
