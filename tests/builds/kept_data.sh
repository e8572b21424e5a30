#!/bin/bash
# Django with MEDIA_ROOT, Express with multer and FastAPI with SQLite have no spec. On three nodes they keep every upload and
# row through three releases, a rollback, a drain and a restore.
# shellcheck source=tests/builds/lib.sh disable=SC2016
. "$REPOSITORY/tests/builds/lib.sh"

python3 -m pip install -q --no-compile --no-index --find-links "$WHEELS" --target wheels django
PYTHONPATH=wheels python3 -m django startproject blog
write blog/requirements.txt Django
echo 'MEDIA_ROOT = BASE_DIR / "media"' >>blog/blog/settings.py
cat >blog/blog/urls.py <<'END'
from django.contrib.auth.models import Group
from django.core.files.storage import default_storage
from django.http import HttpResponse
from django.urls import path
from django.views.decorators.csrf import csrf_exempt

@csrf_exempt
def items(request):
    for upload in request.FILES.values():
        Group.objects.create(name=default_storage.save(upload.name, upload))
    return HttpResponse(b"".join(default_storage.open(row.name).read() for row in Group.objects.order_by("id")))

urlpatterns = [path("", items)]
END

write photos/package.json '{"dependencies": {"express": "5", "multer": "2"}}'
cat >photos/app.js <<'END'
const fs = require("fs"), multer = require("multer");
const upload = multer({dest: "uploads/"});
const all = () => fs.readdirSync("uploads").map(name => fs.readFileSync(`uploads/${name}`, "utf8")).sort().join("");
require("express")().all("/", upload.single("file"), (_, to) => to.send(all())).listen(process.env.PORT);
END

write notes/requirements.txt fastapi
cat >notes/main.py <<'END'
import fastapi, sqlite3
app = fastapi.FastAPI()

@app.api_route("/", methods=["GET", "POST"], response_class=fastapi.responses.PlainTextResponse)
def items(number: str = ""):
    with sqlite3.connect("notes.db") as db:
        db.execute("create table if not exists notes (text)")
        if number:
            db.execute("insert into notes values (?)", [number + "\n"])
        return "".join(text for text, in db.execute("select text from notes"))
END

apps=(blog photos notes)
count=0
add() {
    echo $((++count)) >"item-$count"
    for app in "${apps[@]}"; do visit "$app/?number=$count" -f -F "file=@item-$count" >/dev/null; done
}
has_all() { for app in "${apps[@]}"; do soon is "$(seq $count)" visit "$app/"; done; }
data_nodes() { regrow data ls --json | jq -er '[.[] | select(.state == "used").node] | unique[]'; }

start_mirror
for host in 1 2 4; do
    mkdir -p n$host/data-backups
    mount -t tmpfs -o size=400m none n$host/data-backups
    own_node $host
done
use_mirror
for app in "${apps[@]}"; do publish "$app"; done
add
for release in two three; do
    for app in "${apps[@]}"; do
        echo $release >"$app/version"
        regrow deploy -C "$app"
    done
    has_all
    add
done

echo "--- a rollback"
for app in "${apps[@]}"; do regrow rollback --app "$app"; done
has_all
add

echo "--- a drain of each node that had data"
for node in $(data_nodes); do
    regrow node drain "$node" --with-data --wait 5m
    lacks "$node" data_nodes
    regrow node ready "$node"
    has_all
    add
done

echo "--- a restore"
regrow backup now
saved=$count
add
for app in "${apps[@]}"; do regrow backup restore --app "$app" --yes; done
count=$saved
has_all
