#!/bin/bash
# Images of the real PostgreSQL and MariaDB, from the programs of this machine. They start as the official images do: on an empty
# folder, a server without a network gets the users and databases of the variables, and the scripts of /docker-entrypoint-initdb.d.

image_files() { # FOLDER PROGRAM…
    local folder=$1
    shift
    mkdir -p "$folder"/{bin,etc,tmp,docker-entrypoint-initdb.d}
    chmod 1777 "$folder/tmp"
    { ls "$@"; { ldd "$@" 2>/dev/null || true; } | grep -oP '\s\K/\S+'; } | sort -u | xargs cp -L --parents -t "$folder"
    cp /bin/busybox "$folder/bin"
    for applet in $(busybox --list | grep -vx busybox); do ln -sf busybox "$folder/bin/$applet"; done
    printf 'root:x:0:0::/:/bin/sh\ndb:x:70:70::/:/bin/sh\n' >"$folder/etc/passwd"
    printf 'root:x:0:\ndb:x:70:\n' >"$folder/etc/group"
}

# The image's user is root, and its server's is `db`.
write_dockerfile() { # FOLDER INSTRUCTIONS
    chmod 755 "$1/start"
    printf 'FROM scratch\nCOPY . /\nRUN ["chmod", "1777", "/tmp"]\nENTRYPOINT ["/start"]\n%s\n' "$2" >"$1/Dockerfile"
}

postgres_image() { # NAME
    postgres_folder
    docker build -q --network none -t "$1" postgres
}

postgres_folder() { # The folder `postgres`, to build that image from
    local programs
    programs=$(dirname /usr/lib/postgresql/*/bin/postgres | tail -n 1)
    image_files postgres "$programs"/{postgres,initdb,pg_ctl,psql,pg_dump,pg_dumpall} "$programs"/../lib/{plpgsql,dict_snowball}.so
    cp -rL --parents -t postgres /usr/share/postgresql /usr/share/zoneinfo/UTC
    cat >postgres/start <<'END'
#!/bin/sh -e
if [ "$(id -u)" = 0 ]; then
    mkdir -p "$PGDATA" /var/run/postgresql
    chown db "$PGDATA" /var/run/postgresql
    exec start-stop-daemon -S -c db:db -x /start -- "$@"
fi
if [ ! -s "$PGDATA/PG_VERSION" ]; then
    echo "$POSTGRES_PASSWORD" >/tmp/password
    initdb --no-sync --username "$POSTGRES_USER" --pwfile /tmp/password --auth-local trust --auth-host scram-sha-256
    echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
    pg_ctl start --options "-c listen_addresses=''"
    psql -U "$POSTGRES_USER" -d postgres -c "create database $POSTGRES_USER"
    cat /dev/null $(find /docker-entrypoint-initdb.d -type f) | psql -U "$POSTGRES_USER"
    pg_ctl stop
fi
exec "$@" -h '*'
END
    write_dockerfile postgres "ENV PATH=$programs:/bin PGDATA=/var/lib/postgresql/18/docker
STOPSIGNAL SIGINT
CMD [\"postgres\"]"
}

mariadb_image() { # NAME
    image_files mariadb /usr/sbin/mariadbd /usr/bin/{mariadb,mariadb-dump,mariadb-install-db,my_print_defaults,resolveip}
    find /usr/share -maxdepth 1 \( -name mysql -o -name mariadb \) -exec cp -rL --parents -t mariadb {} +
    printf '[client-server]\nsocket=/tmp/mysql.sock\n[mysqld]\nuser=db\ndatadir=/var/lib/mysql\ninnodb_log_file_size=8M\n' >mariadb/etc/my.cnf
    cat >mariadb/start <<'END'
#!/bin/sh -e
unset MYSQL_HOST
if [ ! -d /var/lib/mysql/mysql ]; then
    mariadb-install-db --auth-root-authentication-method=normal --skip-test-db --skip-name-resolve --force
    "$@" --skip-networking &
    until mariadb -e 'do 1' 2>/dev/null; do sleep 0.2; done
    mariadb -e "create database $MYSQL_DATABASE; grant all on $MYSQL_DATABASE.* to $MYSQL_USER identified by '$MYSQL_PASSWORD';
        set password = password('${MYSQL_ROOT_PASSWORD:-$RANDOM$RANDOM}')"
    kill $!
    wait
fi
exec "$@"
END
    write_dockerfile mariadb 'ENV PATH=/usr/sbin:/usr/bin:/bin
CMD ["mariadbd"]'
    docker build -q --network none -t "$1" mariadb
}
