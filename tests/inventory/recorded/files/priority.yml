a:
  hosts: {x: }
  vars: {ansible_user: a, ansible_group_priority: 5}
b:
  hosts: {x: }
  vars: {ansible_user: b, ansible_port: 2}
