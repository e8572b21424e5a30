- name: Find the new machine
  hosts: localhost
  gather_facts: false
  vars:
    launched: "{{ lookup('file', lookup('env', 'REGROW_ARTEFACTS') + '/machine.json') | from_json }}"
  tasks:
    - name: Add it to the inventory
      ansible.builtin.add_host:
        name: "{{ launched.name }}"
        groups: [new, "{{ role }}", "{{ env }}"]
        ansible_host: "{{ launched.private_address }}"
        # Addresses are used again, so the host's key is remembered under the instance's id.
        ansible_ssh_extra_args: "-o StrictHostKeyChecking=accept-new -o HostKeyAlias={{ launched.id }}"

- name: Apply its role
  hosts: new
  remote_user: admin
  become: true
  gather_facts: false
  pre_tasks:
    - name: Wait until it has booted
      ansible.builtin.wait_for_connection: {timeout: 300}
    - name: Gather facts
      ansible.builtin.setup:
  roles: ["{{ role }}"]
