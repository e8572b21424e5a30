ansible_port: 10
ansible_user: ten
