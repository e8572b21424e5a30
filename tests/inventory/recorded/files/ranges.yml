web:
  hosts:
    web[01:03]:
      ansible_user: ops
    db-[a:b]:2222:
    "rack[1:4:2]:2200": {ansible_port: 2201}
