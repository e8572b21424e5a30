ansible_user: of-the-folder
