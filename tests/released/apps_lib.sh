#!/bin/bash
# Three apps of edition 1: `site` from a Procfile, `wiki` from a Compose file, and `blog` from git.
# The last two add a line to their data at each start, and serve it. A script sources this after another library.

use_binary() { # PATH: from now on it is `regrow`
    mkdir -p /dev/shm/bin
    ln -sf "$1" /dev/shm/bin/regrow
    PATH=/dev/shm/bin:$PATH
}

# The image is empty, so that a recording can hold it. Its containers mount the node's BusyBox.
import_image() {
    tar -c --files-from /dev/null | docker import - empty:1
}

write_apps() { # NODE FOLDER: where the blog runs
    mkdir site wiki blog
    # shellcheck disable=SC2016
    echo 'web: busybox httpd -f -p $PORT' >site/Procfile
    echo one >site/index.html
    cat >wiki/compose.yaml <<'END'
services:
  web:
    image: empty:1
    init: true
    ports: ["8000:3000"]
    environment: ["PASSWORD=${PASSWORD}"]
    volumes: ["pages:/pages", "/bin/busybox:/busybox:ro"]
    command: [/busybox, sh, -c, 'echo "$$PASSWORD" >>/pages/index.html; exec /busybox httpd -f -h /pages -p 3000']
volumes: {pages: }
END
    echo PASSWORD=swordfish >wiki/.env
    cat >blog/regrow.yaml <<END
app: blog
groups:
  blog:
    command: [sh, -c, 'echo post >>posts/index.html; exec busybox httpd -f -h posts -p \${PORT}']
    data: [posts]
    placement: {nodes: [$1]}
    domain: blog.localhost
END
    git -C blog init -q -b main --template=
    commit_blog first
    echo "{cluster: prod, deploy: {blog: {git: $PWD/blog, folder: $2, healthy_for: 200ms}}}" >regrow.yaml
}

deploy_apps() {
    regrow apply --wait 2m
    regrow deploy -C wiki --domain wiki.localhost
    regrow deploy -C site --domain site.localhost
    echo two >site/index.html
    regrow deploy -C site
}

# Release 0.3.0 also gets an environment file for `site`, and `docs`, which has edition 2 and keeps its starts.
deploy_further_apps() {
    echo COLOUR=turquoise >site.env
    regrow deploy -C site --env-file site.env
    mkdir docs
    cat >docs/regrow.yaml <<'END'
app: docs
groups:
  web:
    command: [sh, -c, 'echo start >>starts/index.html; exec busybox httpd -f -h starts -p ${PORT}']
    data: [starts]
    domain: docs.localhost
END
    regrow deploy -C docs --edition 2
}

commit_blog() { # MESSAGE
    git -C blog add .
    git -C blog -c user.name=ops -c user.email=ops@example.com commit -qm "$1"
}

sandboxed() { # The groups that have a sandbox
    regrow kv get /regrow/desired/group/ --prefix --json | jq -r 'select(.value | fromjson.spec.app_sandbox).key[22:]' | xargs
}

# After the migration, each app keeps its names and its data through a new release and a rollback.
check_new_releases() {
    is docs-web sandboxed
    has 'without a sandbox' regrow status site
    has 'app blog runs without a sandbox' exits '0|1' regrow doctor
    is "COLOUR='turquoise'" regrow env ls --show --app site
    local posts starts
    posts=$(page blog) starts=$(page docs)

    echo three >site/index.html
    has 'warning: the app runs without a sandbox' regrow deploy -C site
    is three page site
    is turquoise regrow shell --app site -- printenv COLOUR
    regrow rollback --app site
    is two page site
    has 'deployed' regrow deploy -C wiki
    echo '  mail: {command: [sleep, "600"]}' >>blog/regrow.yaml
    touch blog/new docs/new
    commit_blog second
    regrow deploy sync blog --wait 1m
    has blog-mail regrow group ls
    regrow rollback --app blog
    is "$posts post post" page blog
    regrow deploy -C docs
    regrow rollback --app docs
    is "$starts start start" page docs
    is docs-web sandboxed

    local pages
    pages=$(page wiki)
    regrow deploy -C wiki --sandbox
    is "$pages swordfish" page wiki
    is 'docs-web wiki-web' sandboxed
    regrow deploy -C site --sandbox=false
    lacks 'app (site|wiki) runs without' exits '0|1' regrow doctor
}

page() { # APP: from the proxy of this host, or of the node at ENTRY
    curl -fsSk --connect-to "::${ENTRY-}:" "https://$1.localhost" | xargs
}

adopted() { # The instances whose data has an identity
    regrow data ls --json | jq -r '[.[] | select(.id and .state == "used").owners[]] | sort | join(" ")'
}
