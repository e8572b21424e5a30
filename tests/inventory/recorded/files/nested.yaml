---
all:
  hosts:
    mail.example.com:
  vars:
    ansible_user: everybody
  children:
    prod:
      vars: {ansible_user: prod, ansible_port: 2222}
      children:
        web:
          hosts:
            web1:
            web2: {ansible_port: 2201}
        db:
          hosts: {db1: }
          vars:
            ansible_user: postgres
