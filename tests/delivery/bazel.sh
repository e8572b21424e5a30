#!/bin/bash
# Bazel's own client stores its results in an agent's cache, finds them there, and builds again what has left it.
# shellcheck source=tests/delivery/lib.sh disable=SC2016,SC2119,SC2164
. "$REPOSITORY/tests/delivery/lib.sh"

export REGROW_DATA=$PWD/n1
agent 1
mkdir project && cd project && touch WORKSPACE
cat >rules.bzl <<'EOF2'
def _stamp(context):
    folder = context.actions.declare_directory("stamp")
    context.actions.run_shell(outputs = [folder], command = "date +%N >" + folder.path + "/time")
    return [DefaultInfo(files = depset([folder]))]

stamp = rule(implementation = _stamp)
EOF2
printf '%s\n' 'load(":rules.bzl", "stamp")' 'stamp(name = "it")' 'platform(name = "here")' >BUILD
build() { # A new folder for results each time, as on another machine
    bazel --batch --output_user_root="$top/bazel" --output_base="$top/$1" build :it --host_platform=//:here \
        --platforms=//:here --spawn_strategy=local --remote_cache=http://127.0.0.1:8500/cache
}
has '1 local' build first
stamp=$(<bazel-bin/stamp/time)
has '1 remote cache hit' build second
is "$stamp" cat bazel-bin/stamp/time
rm "../n1/cache/cas/$(sha256sum <bazel-bin/stamp/time | cut -c-64)"
has '1 local' build third

echo "--- a pinned Bazel on the local cache; its result runs as a group"
cat >>rules.bzl <<'EOF2'

def _server(context):
    context.actions.write(context.outputs.executable, "#!/bin/sh\nexec python3 -m http.server $PORT\n", is_executable = True)
    return [DefaultInfo(runfiles = context.runfiles(context.files.data))]

server = rule(implementation = _server, executable = True, attrs = {"data": attr.label_list(allow_files = True)})
EOF2
printf '%s\n' 'load(":rules.bzl", "server")' 'server(name = "server", data = [":it", "page"])' >>BUILD
echo 'build --host_platform=//:here --platforms=//:here --spawn_strategy=local' >.bazelrc
echo hello >page && rm bazel-*
mkdir ../www && printf '#!/bin/sh\nexec /usr/bin/bazel "$@"\n' >../www/bazel
start 1 www python3 -m http.server -d ../www 8001
soon curl -fs http://127.0.0.1:8001/bazel
cat >regrow.yaml <<EOF2
app: search
sandbox: false
tools: {bazel: {url: "http://127.0.0.1:8001/bazel", sha256: "$(sha256sum <../www/bazel | cut -c-64)"}}
build: [regrow, bazel, "//:server", --out, dist]
groups: {search: {command: [dist/run], port: 8002, check: /page}}
EOF2
before=$(ls -A)
has '1 local' regrow bazel //:server --out ../result
is "$before" ls -A
fails 'not an earlier result' regrow bazel //:server --out ../www
has '1 remote cache hit' regrow deploy
is "$(cat ../result/bin/server.runfiles/*/stamp/time)" curl -fs 127.0.0.1:8002/stamp/time
has '1 remote cache hit' regrow bazel //:it --out ../result --remote-cache http://127.0.0.1:8500/cache
test -s ../result/stamp/time
soon is '' exits 1 pgrep java
