- name: Say what this machine is for
  ansible.builtin.copy: {dest: /etc/motd, mode: "644", content: "{{ inventory_hostname }} is a web server in {{ env }}\n"}
