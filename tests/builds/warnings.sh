#!/bin/bash
# Before a build, the command names what would lose data or fail later.
# shellcheck source=tests/builds/lib.sh disable=SC2016
. "$REPOSITORY/tests/builds/lib.sh"
own_node 1
plan() { regrow deploy --dry-run -C "$@"; }

write blog/manage.py 'import django'
write blog/site/wsgi.py ''
write blog/site/settings.py 'DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": BASE_DIR / "db.sqlite3"}}' \
    'MEDIA_ROOT = BASE_DIR / "photos"'
# As from `pip freeze >` in PowerShell.
printf 'Django\r\n' | iconv -t UTF-16 >blog/requirements.txt
has 'Detected Django.*keeps db.sqlite3, photos' plan blog
sqlite3 blog/help.db 'create table pages (text)'
has 'keeps db.sqlite3, help.db, photos' plan blog
has 'site/settings.py has only SQLite.*dj_database_url' exits 2 plan blog --db postgres
echo 'DATABASES["default"] |= dj_database_url.config()' >>blog/site/settings.py
has 'keeps photos\.' plan blog --db postgres
has 'the app has its own DATABASE_URL' exits 3 plan blog --db postgres --env-file <(echo DATABASE_URL=postgres://old.test)
write blog/Procfile 'web: gunicorn site.wsgi'
has 'nothing migrates the database; add `release: ' plan blog
write blog/photos/logo.png ''
has 'photos has shipped files' plan blog
sqlite3 blog/db.sqlite3 'pragma journal_mode = persist' 'create table posts (title)'
test -s blog/db.sqlite3-journal
has 'The shipped db.sqlite3 is used only' plan blog
write blog/db.sqlite3-wal pages
has 'db.sqlite3 is in use' exits 2 plan blog

write wiki/index.php ''
write wiki/Procfile 'web: vendor/bin/heroku-php-apache2'
has 'write `regrow-php FOLDER`' exits 2 plan wiki
write wiki/Procfile $'web: regrow-php\xc2\xa0.'
has 'no-break space' plan wiki

write shop/Procfile 'web: perl server.pl'
write shop/version one
cp "$REPOSITORY/tests/apps/server.pl" shop
echo STATUS=400 >>mirrors.env
has 'status 400.*ALLOWED_HOSTS' exits 1 publish shop
