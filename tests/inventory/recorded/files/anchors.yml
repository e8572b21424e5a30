web:
  hosts:
    web1: &usual
      ansible_user: ops
      ansible_port: 2222
    web2:
      <<: *usual
      ansible_port: 2223
    web3: *usual
