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
