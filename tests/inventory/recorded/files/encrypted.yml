web:
  hosts:
    web1:
  vars:
    ansible_user: ops
    ansible_password: !vault |
      $ANSIBLE_VAULT;1.1;AES256
      6162
