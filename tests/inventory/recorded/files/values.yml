web:
  hosts:
    a: {ansible_port: "2222", ansible_user: 0644}
    b: {ansible_port: 0x8AE, ansible_user: yes}
    c: {ansible_user: ~, ansible_port: 22}
    d: {ansible_user: !unsafe "ops"}
    e: {ansible_user: 1_000}
  vars:
    ansible_user: group
