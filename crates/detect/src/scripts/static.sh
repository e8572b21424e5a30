#!/bin/sh
# Written by Regrow. Usage: regrow-static [FOLDER]. Serves the files of a site.
folder=${1:-.}
if [ -e "$folder/200.html" ]; then
    unknown_page=/200.html
elif [ -e "$folder/404.html" ]; then
    unknown_page='=404'
else
    # The script of a single-page app shows the page for the path.
    unknown_page=/index.html
fi
[ ! -e "$folder/404.html" ] || error_page='error_page 404 /404.html;'

# The top of a project also has files that are not for visitors.
if [ "$(realpath -- "$folder")" = "$(pwd -P)" ]; then
    private='location ~* "^(?!/\.well-known/).*(\.(bak|dump|env|key|p12|pem|pfx|sql(\.gz)?|tfstate|tfvars)|/(id_rsa|id_ed25519|Dockerfile|Procfile|(docker-)?compose[^/]*\.ya?ml))$" { return 404; }'
fi

exec regrow-nginx "$folder" "
        ${private-}
        ${error_page-}
        add_header Cache-Control \$cache_control;
        location ~* \\.(html|css|m?js|map|json|txt|xml|ico|png|jpe?g|gif|svg|webp|avif|woff2?|ttf|wasm|pdf)\$ { try_files \$uri \$uri/ =404; }
        location / { try_files \$uri \$uri.html \$uri/ $unknown_page; }"
