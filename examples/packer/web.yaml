- hosts: web
  become: true
  gather_facts: false
  tasks:
    - name: Say what this machine is
      ansible.builtin.copy:
        content: "A web server, built by {{ packer_build_name }}\n"
        dest: /etc/motd
        mode: "0644"
