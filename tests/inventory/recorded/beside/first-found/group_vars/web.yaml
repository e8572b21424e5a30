ansible_port: 2
ansible_user: nobody
