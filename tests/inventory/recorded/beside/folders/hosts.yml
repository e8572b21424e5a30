web: {hosts: {web1: }}
