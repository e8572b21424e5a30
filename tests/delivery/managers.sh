#!/bin/bash
# Every form of requirements gives a package that runs, with the same bytes each time.
# shellcheck source=tests/delivery/lib.sh disable=SC2016,SC2119,SC2164
. "$REPOSITORY/tests/delivery/lib.sh"

export PIP_NO_INDEX=1 PIP_FIND_LINKS="$INSTALLED/app-wheels $INSTALLED/manager-wheels" npm_config_offline=true npm_config_cache=$INSTALLED/manager-cache
python3 -m pip install -q --target tools -r "$REPOSITORY/tests/delivery/managers.txt"
mkdir -p index/whitenoise && cp "$INSTALLED"/app-wheels/whitenoise* index/whitenoise
start 1 index python3 -m http.server -d index 8001
index=http://127.0.0.1:8001
soon curl -fs $index
tool() { PYTHONPATH=$top/tools POETRY_VIRTUALENVS_CREATE=false "$top/tools/bin/$1" "${@:2}"; }
project() { printf '[project]\nname = "own"\nversion = "1"\nrequires-python = ">=3.11"\ndependencies = ["whitenoise"]\n' >pyproject.toml; }

with_uv() { project && tool uv lock --default-index $index; }
with_poetry() { project && tool poetry source add local $index && tool poetry lock; }
with_pipenv() { printf '[[source]]\nname = "local"\nurl = "%s"\nverify_ssl = false\n[packages]\nwhitenoise = "*"\n' $index >Pipfile && PIP_NO_INDEX=0 tool pipenv lock; }
with_setup() { echo 'import setuptools; setuptools.setup(name="own", install_requires=["whitenoise"])' >setup.py; }
with_editable() {
    mkdir -p lib/src requirements bin && (cd lib && project && touch src/own.py)
    echo '-r requirements/base.txt' >requirements.txt && echo '-e lib' >requirements/base.txt
    printf '#!/bin/sh\npython -c "import own" && touch hooked.py\n' >bin/post_compile
    sed -i 's/whitenoise/&, own, hooked/' Procfile
}
node_app() { # PROGRAM PACKAGE
    for name in left tool; do
        mkdir package && echo "{\"name\": \"$name\", \"version\": \"1.0.0\", \"bin\": \"index.js\"}" >package/package.json
        printf '#!/usr/bin/env node\nconsole.log("hello")\n' >package/index.js && tar -czf $name.tgz package --remove-files
    done
    echo '{"name": "own", "license": "MIT", "scripts": {"build": "tool >page", "start": "test -s page && left"},
        "dependencies": {"left": "file:./left.tgz"}, "devDependencies": {"tool": "file:./tool.tgz"}}' >package.json
    npm install --global --prefix "$top/$2" "$2"
    CI=false "$top/$2/bin/$1" install
    echo "job: $1 start" >Procfile
}
with_yarn() { node_app yarn yarn@1; }
with_berry() { echo 'nodeLinker: node-modules' >.yarnrc.yml && node_app yarn @yarnpkg/cli-dist@4; }
with_pnpm() { node_app pnpm pnpm@9; }

for form in uv poetry pipenv setup editable yarn berry pnpm; do
    echo "--- $form"
    mkdir "by-$form" && cd "by-$form"
    echo "job: python -c 'import whitenoise; print(\"hello\")'" >Procfile
    "with_$form"
    chmod -R a+r . && cd ..
    regrow package "by-$form" --format deb --out first
    regrow package "by-$form" --format deb --out second
    diff -r first second
    dpkg -i first/"by-$form"*.deb
    has hello "by-$form" run job
    test ! -e "/opt/by-$form/node_modules/tool"
done
