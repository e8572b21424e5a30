web:
  hosts: web1
  children: front
front:
  hosts: front1
  vars:
    ansible_port: 2222
