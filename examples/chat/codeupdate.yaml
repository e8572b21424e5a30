- name: update the code
  hosts: all
  gather_facts: false
  tasks:
    - name: update the API
      ansible.builtin.debug: {msg: Put your own tasks here.}
      tags: [api]

    - name: update the site
      ansible.builtin.debug: {msg: Put your own tasks here.}
      tags: [site]
