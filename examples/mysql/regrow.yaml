# MySQL with encrypted tables, and a keyring that is sealed with a secret. See README.md.
cluster: shop
groups:
  db:
    # The keyring is readable only inside this mount namespace. mysqld itself runs as the user mysql.
    command: [unshare, --mount, bash, start.sh]
    user: root
    port: 3306
    check: {script: [mysqladmin, --no-defaults, --socket=/srv/mysql/socket, ping]}
    data: [/srv/mysql]
    environment:
      KEYRING_PASSWORD: {secret: keyring-password, as_file: true}
