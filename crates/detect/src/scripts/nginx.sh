#!/bin/sh
# Written by Regrow. Usage: regrow-nginx FOLDER LINES. Serves a folder at ADDRESS:PORT, with further lines for its `server`.
set -eu
[ -d "$1" ] || { echo "there is no folder $1 to serve: name the right one in a Procfile, as in 'web: regrow-static dist'" >&2 && exit 1; }
# Each process has a /run of its own. With the link, the folder's name is in no configuration.
mkdir -p /run/nginx
ln -sfn "$(realpath -- "$1")" /run/nginx/root
shipped=/runtime/etc/nginx
[ -d $shipped ] || shipped=/etc/nginx
cp $shipped/fastcgi_params /run/nginx
# Browsers refuse a module with an unknown type.
sed -E 's/[[:space:]]js;/ js mjs;/' $shipped/mime.types >/run/nginx/mime.types

denials=$(cd -- "$1" && find -L . -name .htaccess -type f -print0 2>/dev/null | LC_ALL=C sort -z | xargs -0r regrow-htaccess)
# shellcheck disable=SC2016 # the variables are nginx's
[ -z "$denials" ] || denials='
        set $by_folder "";
        set $by_name "";
        set $name "";
        if ($uri ~ "(?s)/(?<name>[^/]*\.php(?=/)|[^/]*$)") { }
        if ($name = "") { set $name index.php; }
'$denials'
        if ($by_name) { set $by_folder $by_name; }
        if ($by_folder = deny) { return 404; }'
# A file that a person has written can have a name like one from a bundler, and must not stay in caches for a year.
immutable=no-cache
if [ -e package.json ] && [ "$(realpath -- "$1")" != "$(pwd -P)" ]; then immutable='public, max-age=31536000, immutable'; fi
case $ADDRESS in *:*) host="[$ADDRESS]" ;; *) host=$ADDRESS ;; esac

cat >/run/nginx/nginx.conf <<END
daemon off;
pid /run/nginx/pid;
error_log stderr;
events { worker_connections 4096; }
http {
    include mime.types;
    default_type application/octet-stream;
    access_log off;
    log_not_found off;
    server_tokens off;
    sendfile on;
    absolute_redirect off;
    client_max_body_size 100m;
$(for kind in client_body proxy fastcgi uwsgi scgi; do echo "    ${kind}_temp_path /tmp/nginx-$PORT-$kind;"; done)

    gzip on;
    gzip_vary on;
    gzip_proxied any;
    gzip_min_length 256;
    gzip_types text/css text/plain text/xml text/javascript application/javascript application/json application/wasm image/svg+xml;

    # A bundler gives a changed file another name. Browsers must ask again for all other files.
    map \$uri \$cache_control {
        default no-cache;
        "~^/(_astro|_next/static|_app/immutable)/" "public, max-age=31536000, immutable";
        # A date is no hash.
        "~[.-]20[0-9]{6}\\.(css|js)\$" no-cache;
        "~/assets/[^/]*-(?=.*[A-Z0-9])[\\w-]{8}\\.(css|js)\$" "$immutable";
        "~\\.[0-9a-f]{8,}\\.(chunk\\.)?(css|js)\$" "$immutable";
    }
    map \$http_x_forwarded_proto \$forwarded_https { https on; }

    server {
        listen $host:$PORT;
        root /run/nginx/root;
        location ~ /\\.(?!well-known/) { return 404; }
$denials
$2
    }
}
END
exec nginx -e stderr -c /run/nginx/nginx.conf
