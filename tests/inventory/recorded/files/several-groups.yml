web:
  hosts:
    web1:
db:
  hosts:
    db1:
prod:
  children:
    web:
    db:
  vars:
    ansible_user: prod
ungrouped:
  hosts:
    lone:
