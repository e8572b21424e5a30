ansible_port: 1
