#!/bin/bash
# For galera.sh: Icinga 2 writes the results of its checks to galeradb.service.consul.

start_icinga() {
    sql galeradb.service.consul 'CREATE DATABASE icinga'
    mysql --no-defaults -h galeradb.service.consul icinga </usr/share/icinga2-ido-mysql/schema/mysql.sql
    install -d -o nagios icinga
    cat >icinga.conf <<'END'
include <itl>
object CheckerComponent "checker" {}
object IdoMysqlConnection "ido" { host = "galeradb.service.consul"; enable_ha = false }
object Host "shop" { check_command = "dummy"; check_interval = 1s }
END
    start 1 icinga icinga2 daemon -c icinga.conf -DRLimit{Files,Processes,Stack}=0 -D{Data,Log,Cache,Spool,InitRun,Zones}Dir="$PWD/icinga"
    icinga_writes
}

icinga_writes() {
    soon is 1 sql galeradb.service.consul "SELECT UNIX_TIMESTAMP(last_check) > $EPOCHSECONDS FROM icinga.icinga_hoststatus"
}
