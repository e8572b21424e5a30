ansible_port: 4
