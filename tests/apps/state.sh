#!/bin/bash
# A deploy names the state that several instances would split. An image that is built again restarts nothing.
# shellcheck source=tests/delivery/lib.sh disable=SC2016
. "$REPOSITORY/tests/delivery/lib.sh"

mkdir -p /var/lib/docker blog base notes bin
mount -t tmpfs none /var/lib/docker
start 1 docker dockerd
export REGROW_DATA=$PWD/n1
soon docker version
agent 1
plan() { regrow deploy --dry-run --build local -C "$@"; }

echo 'web: python3 app.py' >blog/Procfile
lacks 'warning|has data' plan blog
echo 'import sqlite3; sqlite3.connect("posts.db").execute("create table posts (text)")' >blog/app.py
has 'SQLite file posts.db.*`size: 1` and `data: \[posts.db\]`' plan blog
sed -i s/posts.db/store/ blog/app.py
env -C blog python3 app.py
mkdir blog/uploads
printf 'store\nuploads\n' >blog/.gitignore
has 'SQLite file store.*the folder uploads' plan blog
echo '{app: blog, groups: {web: {command: [python3, app.py], data: [uploads]}}}' >blog/regrow.yaml
lacks warning plan blog
has 'backed up every hour' plan blog

echo "--- the volume of a base image"
cp /bin/busybox base
printf 'FROM scratch\nCOPY busybox /\nVOLUME /data /tmp\n' >base/Dockerfile
docker build --tag base base
printf 'FROM base\nEXPOSE 80\nCMD ["/busybox", "httpd", "-f"]\n' >notes/Dockerfile
regrow deploy -C notes --build local 2>said
lacks warning cat said
has 'notes-web-0 .* notes-web-data' regrow data ls
has 'notes-web-data:/data.*size: 1' regrow deploy -C notes --build local --print
echo 'services: {web: {image: base, scale: 2}}' >blog/compose.yaml
has 'own volume /data.*one replica' exits 2 plan blog --file compose.yaml
echo 'services: {web: {image: base}}' >blog/compose.yaml
has 'volume /data, which is empty after a rename' exits 2 plan blog --file compose.yaml

mkdir wiki
echo '{app: wiki, groups: {web: {provider: docker, image: base}}}' >wiki/regrow.yaml
has 'volume /data.*`volumes: .*`tmpfs: \[/data\]`' exits 2 plan wiki
echo '{app: wiki, groups: {web: {provider: docker, image: base, size: 0, tmpfs: [/data]}}}' >wiki/regrow.yaml
regrow deploy -C wiki
sed -i 's/, tmpfs: [^}]*//' wiki/regrow.yaml
has 'warning: .*volume /data' plan wiki

echo "--- the node refuses such a volume for a command that cannot see the image"
echo '{cluster: prod, groups: {notes: {provider: docker, image: base, command: [/busybox, sleep, "600"]}}}' >regrow.yaml
regrow apply
soon has 'its image has the volume /data, which would have no backup' regrow explain group/notes
sed -i 's|image: base,|& volumes: ["notes-data:/data"],|' regrow.yaml
regrow apply
soon has 'notes-0 .* notes-data' regrow data ls

echo "--- without the cache, each build has a new id"
cat >bin/docker <<END
#!/bin/bash
[ "\$1" != build ] || set -- build --no-cache "\${@:2}"
exec $(command -v docker) "\$@"
END
chmod +x bin/docker
PATH=$PWD/bin:$PATH has 'is unchanged' regrow deploy -C notes --build local
echo 'ENV MODE=other' >>notes/Dockerfile
has 'image: ' plan notes

echo "--- Compose files with different names are different projects"
echo '{name: one, services: {web: {image: base, scale: 0, tmpfs: [/data]}}}' >blog/compose.yaml
regrow deploy -C blog --file compose.yaml
sed s/one/two/ blog/compose.yaml >blog/compose.two.yaml
has 'its Compose file has the name `one`' exits 3 plan blog --file compose.two.yaml
echo COMPOSE_PROJECT_NAME=three >three.env
has 'has the name `one`' exits 3 plan blog --file compose.yaml --env-file three.env
