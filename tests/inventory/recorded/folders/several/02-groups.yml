prod:
  children:
    web:
    db:
  vars: {ansible_port: 2222}
db:
  hosts:
    db1: {ansible_user: second}
    db2:
