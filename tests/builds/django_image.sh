#!/bin/bash
# A Django app with its own Dockerfile and `DEBUG = True` shows no debug pages, and keeps the image's own start-up module.
# shellcheck source=tests/network/lib.sh
. "$REPOSITORY/tests/network/lib.sh"
# shellcheck source=tests/builds/apps.sh
. "$REPOSITORY/tests/builds/apps.sh"
unset "${!PIP_@}"
engine 1
export DOCKER_HOST
DOCKER_HOST=$(socket 1)
"$REPOSITORY/scripts/base-image.sh" python:3-slim
with_docker 1 agent 1

mkdir blog
/usr/bin/python3 -m pip install --quiet --no-compile --no-index --find-links "$WHEELS" --target blog/lib Django
env -C blog PYTHONPATH=lib /usr/bin/python3 -B -m django startproject blog .
echo 'ALLOWED_HOSTS = ["*"]; DATABASES = {}' >>blog/blog/settings.py
rm -r blog/lib/django/contrib/*/locale
write blog/lib/sitecustomize.py 'print("the own module has run", flush=True)'
write blog/Dockerfile 'FROM python:3-slim' 'COPY . /app' 'ENV PYTHONPATH=/app/lib' 'USER 1000' 'EXPOSE 8000' \
    'CMD ["python3", "/app/manage.py", "runserver", "--noreload", "0.0.0.0:8000"]'
regrow deploy -C blog --domain blog.localhost
has 'resource was not found' visit blog/unknown
soon has 'the own module has run' regrow logs --app blog
has 'is unchanged' regrow deploy -C blog

regrow env set DEBUG=true --app blog
soon has 'DEBUG = True' visit blog/unknown
