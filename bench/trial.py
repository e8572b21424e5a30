"""Runs a measurement with a folder, a network and processes of its own, which end with it."""

import importlib
import json
import subprocess
import sys
import tempfile
from collections.abc import Callable

Figures = dict[str, list[float]]


def run(measure: Callable[..., Figures], *numbers: int) -> Figures:
    with tempfile.TemporaryDirectory(prefix="regrow-bench-") as folder:
        command = ["unshare", "--net", "--pid", "--kill-child", "--mount-proc", "sh", "-c", 'ip link set lo up && "$@"; exit', "sh",
                   sys.executable, "-B", __file__, measure.__module__, measure.__name__, json.dumps(numbers)]
        figures: Figures = json.loads(subprocess.check_output(command, cwd=folder))
        return figures


if __name__ == "__main__":
    module, function, arguments = sys.argv[1:]
    print(json.dumps(getattr(importlib.import_module(module), function)(*json.loads(arguments))))
