"""Takes the place of py-consul's conftest.py: each of its tests gets a new agent instead of a container of Consul."""

import contextlib
import os
import re
import subprocess
import time
from types import SimpleNamespace

import pytest
import requests

CONNECT = "test_(connect|config|discovery_chain).py|kind_proxy|agent_service_connect|gateway_services"
# Settings of Consul's own Raft, which Regrow does not have.
NOT_SERVED = "test_autopilot_configuration"
# They sleep for seconds, or need an answer within milliseconds.
BY_THE_CLOCK = "test_(agent_checks|service_multi_check|health_service|health_state)$|Asyncio.*(session|missing|subscribe)"


def pytest_collection_modifyitems(items):
    for item in items:
        if "acl_consul_instance" in item.fixturenames or re.search(CONNECT, item.nodeid):
            item.add_marker(pytest.mark.skip("ACL or Connect"))
        elif re.search(NOT_SERVED, item.nodeid):
            item.add_marker(pytest.mark.xfail(strict=True))
        elif re.search(BY_THE_CLOCK, item.nodeid) and not os.environ.get("REGROW_FULL"):
            item.add_marker(pytest.mark.skip("only in `make soak`"))


@pytest.fixture
def consul_instance(tmp_path_factory):
    with subprocess.Popen(["regrow", "agent", "--node", "agent", "--data", tmp_path_factory.mktemp("a")]) as agent:
        version = None
        while version is None and agent.poll() is None:
            time.sleep(0.01)
            with contextlib.suppress(requests.ConnectionError):
                version = requests.get("http://127.0.0.1:8500/v1/agent/self", timeout=60).json()["Config"]["Version"]
        yield SimpleNamespace(port=8500, version=version)
        agent.kill()


@pytest.fixture
def consul_port(consul_instance):
    return consul_instance.port, consul_instance.version
