ansible_port: 2201
