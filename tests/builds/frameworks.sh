#!/bin/bash
# Apps without a Procfile serve after one command, on two nodes without interpreters. LANGUAGES names the functions to run.
# shellcheck source=tests/builds/lib.sh disable=SC2016
. "$REPOSITORY/tests/builds/lib.sh"

static_site() {
    write site/index.html "<h1>Home</h1><p>$(seq 200)</p>"
    write site/docs/index.html docs
    write site/.private secret
    write site/.well-known/security.txt contact
    write site/dump.sql rows
    write site/assets/menu-ABCDEFGH.js 'by hand'
    publish site
    lacks immutable visit site/assets/menu-ABCDEFGH.js -I
    has Home visit site/deep/link
    is docs visit site/docs -L
    is contact visit site/.well-known/security.txt
    for path in .private .regrow-env dump.sql missing.js; do has '404 Not Found' visit site/$path; done
    has 'cache-control: no-cache.*content-encoding: gzip' visit site/ -I --compressed

    # A committed rule counts although git ignores its folder, and although that folder is data.
    write scans/regrow.yaml '{app: scans, groups: {web: {command: [regrow-static, .], data: [uploads], domain: scans.localhost}}}'
    write scans/index.html scans
    write scans/uploads/.htaccess 'Require all denied'
    write scans/.gitignore uploads
    git init -q scans
    git -C scans add --force uploads
    regrow deploy -C scans
    regrow shell --app scans web -- sh -c 'echo scan | tee uploads/scan.txt open.txt'
    is scan visit scans/open.txt
    has '404 Not Found' visit scans/uploads/scan.txt
}

python_apps() {
    write blog/requirements.txt Django
    has 'Detected Django.*keeps db.sqlite3' publish blog
    has 'Log in' visit blog/admin/login/
    has 'DJANGO Admin' visit blog/static/admin/css/base.css
    lacks DEBUG visit blog/unknown
    local in_django=(env -C blog regrow shell -- python manage.py shell -v 0 -c)
    "${in_django[@]}" 'User.objects.create_user("first")'
    echo 'ALLOWED_HOSTS = ["*"]' >>blog/blog/settings.py
    write blog/Procfile 'web: gunicorn blog.wsgi'
    regrow deploy -C blog
    has 'resource was not found' visit blog/unknown
    lacks 'Reason given' visit blog/admin/login/ -d forged=1
    is 'first 12' "${in_django[@]}" 'import sys; print(User.objects.get(), sys.version_info[1])'

    # With a native extension, and a database that is shipped.
    write api/.python-version 3.13
    write api/requirements.txt fastapi ./native
    write api/native/setup.py 'from setuptools import *' 'setup(name="native", ext_modules=[Extension("native", ["native.c"])])'
    write api/native/native.c '#include <Python.h>' 'static PyModuleDef module = {PyModuleDef_HEAD_INIT, "native"};' \
        'PyMODINIT_FUNC PyInit_native(void) { return PyModuleDef_Init(&module); }'
    sqlite3 api/visits.db 'create table visits as select 40 as count'
    write api/main.py 'import fastapi, native, sqlite3, sys' 'app = fastapi.FastAPI()' '@app.get("/visit")' 'def visit():' \
        '    with sqlite3.connect("visits.db") as db:' \
        '        return sys.version_info[1], db.execute("update visits set count = count + 1 returning count").fetchall()'
    has 'Detected FastAPI.*need a compiler' publish api
    is '[13,[[41]]]' visit api/visit
    regrow restart --app api
    is '[13,[[42]]]' visit api/visit
}

node_apps() {
    write all/package.json '{"workspaces": ["apps/*", "words"]}'
    write all/words/package.json '{"name": "words", "version": "1.0.0", "scripts": {"build": "echo exports.count=3 >index.js"}}'
    write all/apps/store/package.json '{"dependencies": {"express": "5", "words": "*"}}'
    write all/apps/store/app.js 'require("express")().get("/", (_, to) => to.json(require("words"))).listen(process.env.PORT)'
    publish all/apps/store
    is '{"count":3}' visit store/

    write spa/package.json '{"scripts": {"build": "vite build"}, "devDependencies": {"vite": "8"}}'
    write spa/index.html '<title>%VITE_TITLE%</title><script type="module" src="/main.js"></script>'
    write spa/main.js 'console.log(1)'
    echo VITE_TITLE=Orders >>mirrors.env
    publish spa
    has '<title>Orders' visit spa/orders/7
    has immutable visit "spa/$(visit spa/ | grep -o 'assets/[^"]*')" -I

    write next/package.json '{"scripts": {"build": "next build", "start": "next start"}, "dependencies": {"next": "16", "react": "19", "react-dom": "19"}}'
    write next/pages/index.js 'export const getServerSideProps = () => ({props: {node: process.version}})' \
        'export default function Home({node}) { return <p>{"Next on " + node}</p> }'
    write next/.nvmrc 26
    publish next
    has 'Next on v26' visit next/
}

other_apps() {
    write wiki/index.php '<?php echo $_SERVER["HTTPS"], " ", $_SERVER["REQUEST_URI"];'
    write wiki/composer.json '{}'
    write wiki/.htaccess '<FilesMatch "^notes\.">' 'Require all denied' '</FilesMatch>' 'RewriteRule ^old/kept - [L]' 'RewriteRule ^old/ - [F,L]'
    write 'wiki/my data/open/.htaccess' 'Require all granted'
    write 'wiki/my data/.htaccess' $'Deny from all\r' '<Files *.png>' 'Allow from all' '</Files>'
    write wiki/lib/.htaccess 'RewriteCond %{REQUEST_URI} \.txt$' 'RewriteCond %{REQUEST_URI} !open' 'RewriteRule .* - [F]' \
        'RewriteCond %{HTTP_USER_AGENT} bot' 'RewriteRule .* - [F]' '<If "%{REQUEST_URI} =~ m#\.csv$#">' 'Require all denied' '</If>'
    write wiki/cache/.htaccess 'Order allow,deny' 'RewriteCond %{REQUEST_URI} (<|\ ) [OR]' 'RewriteCond %{REQUEST_FILENAME} -d' 'RewriteRule . - [F]'
    write wiki/.gitignore .htaccess
    denied=(lib/a.txt lib/a.csv cache/a.png notes.txt old/a.txt 'my data/users.json' 'my data/run.php')
    for file in "${denied[@]}" 'my data/logo.png' 'my data/open/a.txt' old/kept.txt new/old/a.txt lib/open.txt lib/a.png; do write "wiki/$file" served; done
    publish wiki
    for file in "${denied[@]}" 'my data/run.php/a.png'; do has '404 Not Found' visit "wiki/${file/ /%20}"; done
    for file in my%20data/logo.png my%20data/open/a.txt old/kept.txt new/old/a.txt lib/open.txt lib/a.png; do is served visit "wiki/$file"; done
    is 'on /page?id=1' visit 'wiki/page?id=1'
    has '404 Not Found' visit wiki/composer.json

    write songs/Gemfile "source '$MIRROR'" 'ruby "3.1.99"' 'gem "sinatra"' 'gem "webrick"'
    write songs/app.rb 'require "sinatra"' 'get("/") { settings.environment.to_s }'
    publish songs
    is production visit songs/

    write gopher/go.mod 'module example.com/gopher' 'go 1.22'
    write gopher/main.go 'package main' 'import ("net/http"; "os")' 'func main() { http.ListenAndServe(":"+os.Getenv("PORT"), http.FileServer(http.Dir("."))) }'
    publish gopher
    has 'module example' visit gopher/go.mod
}

if [[ $LANGUAGES = *python* ]]; then
    python3 -m pip install -q --no-compile --no-index --find-links "$WHEELS" --target wheels django
    PYTHONPATH=wheels python3 -m django startproject blog
fi
[[ $LANGUAGES != *other* ]] || ruby "$REPOSITORY/tests/builds/pack_gems.rb" songs/vendor/cache sinatra webrick
start_mirror
remove_interpreters
for host in 1 2; do own_node $host; done
use_mirror
for language in $LANGUAGES; do $language; done
