"""Written by Regrow. Python imports the first module of this name at its start, so this one also runs the image's own."""

from __future__ import annotations

import os
import sys
from importlib import import_module
from importlib.machinery import PathFinder
from importlib.util import module_from_spec


def run_hidden_module() -> None:
    own_folder = os.path.dirname(__file__)
    later_folders = sys.path[sys.path.index(own_folder) + 1 :]
    spec = PathFinder.find_spec("sitecustomize", later_folders)
    if spec and spec.loader:
        spec.loader.exec_module(module_from_spec(spec))


import_module("regrow_debug_pages")
run_hidden_module()
