ansible_port: 30
