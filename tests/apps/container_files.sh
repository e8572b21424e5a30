#!/bin/bash
# The files that containers write outside their volumes outlast restarts, hold up a release, and move into a new volume.
# shellcheck source=tests/delivery/lib.sh disable=SC2016
. "$REPOSITORY/tests/delivery/lib.sh"

mkdir -p /var/lib/docker notes/www
mount -t tmpfs none /var/lib/docker
start 1 docker dockerd
export REGROW_DATA=$PWD/n1
soon docker version
agent 1

cp /bin/busybox notes
echo shipped >notes/www/index.html
cat >notes/start <<'END'
[ -e /www/.configured ] || { /busybox touch /www/.configured; echo setting >/etc/notes; }
[ -e /etc/notes ] && exec /busybox httpd -f -h /www
END
printf 'FROM scratch\nCOPY . /\nEXPOSE 80\nCMD ["/busybox", "sh", "/start"]\n' >notes/Dockerfile
deploy() { regrow deploy -C notes --build local; }
inside() { regrow shell --in "notes-web-$1" -- /busybox sh -ec "$2"; }
scans() { inside 0 'cd /scans; echo *'; }
deploy

echo "--- a restart, and a crash"
# An archive has whole seconds, and the files of the first one count as those of the start.
inside 0 '/busybox sleep 1; /busybox mkdir -p /scans/temp; echo a | /busybox tee /scans/first /scans/temp/a; /busybox chown 7 /scans/first'
inside 0 'for name in $(/busybox seq 200) $(printf "caf\351"); do echo page >/www/$name.html; done'
inside 1 '/busybox mkdir /scans; echo b >/scans/second'
regrow restart --app notes
is 'first temp' scans
docker kill "$(docker ps -q --filter label=regrow.instance=notes-web-0)"
soon is '7 a' inside 0 'echo $(/busybox stat -c %u /scans/first; /busybox cat /scans/temp/a)'
is 202 inside 0 '/busybox ls /www | /busybox wc -l'
inside 0 '/busybox rm /www/[0-9c]*'

echo "--- a release is refused, and its advice keeps the files of both instances"
echo two >notes/version
has 'would drop files that the app has written.*/scans on n1.*scale a container to 1' exits 1 deploy
regrow scale --app notes web=1
has 'stopped instance are in .*notes-web-1/waiting.tar' exits 1 deploy
echo '{app: notes, groups: {web: {provider: docker, image: ., size: 1, port: 80, check: {tcp: true}, volumes: ["scans:/scans"]}}}' >notes/regrow.yaml
deploy
is 'first second temp' scans
is b cat "$(docker volume inspect notes-scans --format '{{.Mountpoint}}')/second"
lacks 'starts without files' regrow logs notes-web

echo "--- a rollback gets them back, and the volume does not hide newer ones"
regrow rollback --app notes --orphan-data
soon is 'first temp' scans
has '/scans on n1' exits 1 deploy

echo "--- another app of that name gets none"
regrow app rm notes --yes
soon has left- ls n1/container-files/notes-web-0
rm notes/regrow.yaml notes/version
deploy
inside 0 '[ ! -e /scans ]'
