# MariaDB Galera on three nodes, and two Icinga masters that use it by its name. See README.md.
app: icinga
# Both servers use the accounts and the folders of their Debian packages.
sandbox: false
environment:
  DB_PASSWORD: {secret: icinga-db}
groups:
  galeradb:
    size: 3
    placement: {spread: node}
    command: [python3, member.py]
    watch: [member.py, my.cnf]
    user: mysql
    port: 3306
    data: ["/srv/galera/galeradb-${SLOT}"]
    environment: {MEMBERS: "${members.galeradb}"}
    check:
      script: [sh, check.sh]
      interval: 2s
      timeout: 2s
      fall: 3
    # A member is not synced while it receives a full copy, and a restart would only begin that again.
    replace_failing: 6h
    update: {health_within: 30m}
  icinga:
    size: 2
    placement: {spread: node}
    after: [group/galeradb]
    command: [bash, icinga.sh]
    watch: [icinga.sh, icinga.conf]
    user: nagios
    port: 5665
    data: ["/srv/icinga/${INSTANCE}"]
    environment:
      DB: "${service.galeradb}"
      FIRST_MASTER: "${instance.icinga-0}"
      CA: {secret: icinga-ca, as_file: true}
    check: {tcp: true, interval: 10s}
