"""What Ansible makes of the inventories here: `record.py` prints it, as it stands in expected.json.

For each inventory its hosts, each with address, port, user and key file; for each line of patterns/patterns the hosts
that it means. All in one process, since each start of `ansible-inventory` takes a second.
"""

import json
import os
import sys

os.chdir(os.path.dirname(os.path.abspath(__file__)))
os.environ["ANSIBLE_CONFIG"] = os.path.abspath("ansible.cfg")

from ansible.inventory.manager import InventoryManager  # noqa: E402
from ansible.parsing.dataloader import DataLoader  # noqa: E402
from ansible.template import Templar  # noqa: E402
from ansible.vars.manager import VariableManager  # noqa: E402


def hosts(source):
    loader = DataLoader()
    inventory = InventoryManager(loader=loader, sources=[source])
    manager = VariableManager(loader=loader, inventory=inventory)
    found = {}
    for host in inventory.get_hosts():
        # As ansible-inventory has them.
        variables = manager.get_vars(host=host, include_hostvars=False, stage="all")
        templar = Templar(loader=loader, variables=variables)

        def said(*names):
            values = (variables.get(name) for name in names)
            value = next((value for value in values if value is not None), None)
            return None if value is None else str(templar.template(value))

        port = said("ansible_ssh_port", "ansible_port")
        found[host.name] = {
            "address": said("ansible_ssh_host", "ansible_host") or host.name,
            "port": port and int(port),
            "user": said("ansible_ssh_user", "ansible_user"),
            "identity": said("ansible_ssh_private_key_file", "ansible_private_key_file"),
        }
    return dict(sorted(found.items()))


def sources():
    for name in sorted(os.listdir("files")):
        yield f"files/{name}"
    for name in sorted(os.listdir("beside")):
        yield from (f"beside/{name}/{file}" for file in os.listdir(f"beside/{name}") if file.startswith("hosts"))
    for name in sorted(os.listdir("folders")):
        yield f"folders/{name}"


inventory = InventoryManager(loader=DataLoader(), sources=["patterns/hosts"])
with open("patterns/patterns", encoding="utf-8") as lines:
    patterns = {line: sorted(host.name for host in inventory.get_hosts(line)) for line in lines.read().splitlines()}
inventories = {source: hosts(source) for source in sources()}
json.dump({"inventories": inventories, "patterns": patterns}, sys.stdout, indent=1, ensure_ascii=False)
print()
