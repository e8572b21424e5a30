#!/bin/bash
# Written by Regrow. Usage: regrow-php [FOLDER]. Serves a PHP site, and exits when nginx or PHP does.
set -eu
cat >/run/php/regrow.ini <<END
display_errors = Off
log_errors = On
output_buffering = 4096
expose_php = Off
cgi.fix_pathinfo = 0
upload_max_filesize = 100M
post_max_size = 100M
END
# conda-forge builds PHP without php-fpm. php-cgi manages its own pool of FastCGI workers.
PHP_FCGI_CHILDREN=${WEB_CONCURRENCY:-8} php-cgi -c /run/php/regrow.ini -b /run/php/socket &
php=$!
while [ ! -S /run/php/socket ] && kill -0 $php; do sleep 0.05; done

# shellcheck disable=SC2016 # the variables are nginx's
regrow-nginx "${1:-.}" '
        index index.php index.html;
        location ~* (/composer\.(json|lock)|/auth\.json|\.(db|sqlite3?)(-\w+)?|\.(inc|ini|log|sql(\.gz)?|phtml|env|bak|orig|dump|key|pem|ya?ml)|~)$ { return 404; }
        location ~* ^/vendor/.*\.php(/|$) { return 404; }
        location / {
            add_header Cache-Control $cache_control;
            try_files $uri $uri/ /index.php$is_args$args;
        }
        location ~* \.php(/|$) {
            fastcgi_split_path_info ^(.+?\.php)(/.*)$;
            set $path_info $fastcgi_path_info;
            try_files $fastcgi_script_name =404;
            include fastcgi_params;
            fastcgi_param SCRIPT_FILENAME $realpath_root$fastcgi_script_name;
            fastcgi_param DOCUMENT_ROOT $realpath_root;
            fastcgi_param PATH_INFO $path_info if_not_empty;
            fastcgi_param SERVER_NAME $host;
            fastcgi_param HTTPS $forwarded_https if_not_empty;
            fastcgi_param HTTP_PROXY "";
            fastcgi_buffer_size 32k;
            fastcgi_buffers 8 32k;
            fastcgi_pass unix:/run/php/socket;
        }' &
trap 'kill $php $! 2>/dev/null' EXIT
wait -n
