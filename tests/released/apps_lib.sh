#!/bin/bash
# Three apps as release 0.2.0 deploys them: `site` from a Procfile, `wiki` from a Compose file, and `blog` from git.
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
    git -C blog add .
    git -C blog -c user.name=ops -c user.email=ops@example.com commit -qm first
    echo "{cluster: prod, deploy: {blog: {git: $PWD/blog, folder: $2, healthy_for: 200ms}}}" >regrow.yaml
}

deploy_apps() {
    regrow apply --wait 2m
    regrow deploy -C wiki --domain wiki.localhost
    regrow deploy -C site --domain site.localhost
    echo two >site/index.html
    regrow deploy -C site
}

page() { # APP
    curl -fsSk "https://$1.localhost" | xargs
}

adopted() { # The instances whose data has an identity
    regrow data ls --json | jq -r '[.[] | select(.id and .state == "used").owners[]] | sort | join(" ")'
}
