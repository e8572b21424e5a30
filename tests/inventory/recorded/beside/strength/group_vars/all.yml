ansible_user: file-all
ansible_port: 3
