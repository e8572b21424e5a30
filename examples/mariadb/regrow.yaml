# MariaDB with encrypted tables. Their key is a secret, and is never on a disk in plain form. See README.md.
cluster: shop
groups:
  db:
    command: [sh, start.sh]
    user: mysql
    port: 3306
    check: {tcp: true}
    data: [/srv/mariadb]
    environment:
      TABLE_KEYS: {secret: table-keys, as_file: true}
