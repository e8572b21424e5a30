# From `git push` to a running version. The steps to try it are in README.md.
cluster: shop

jobs:
  pipeline:
    description: Builds and tests a commit, and releases it
    parameters:
      commit: {type: name, default: main}
    concurrency: {runs: 1}
    steps:
      - {name: checkout, checkout: {git: shop.git, commit: "${commit}"}}
      - {name: build, regrow: {command: [build]}}
      - {name: release, exec: {command: [./release.sh]}}

builds:
  test-api:
    command: [python3, -m, unittest]
    directory: api
    inputs: [api]

  test-front:
    command: [node, --test]
    directory: front
    inputs: [front]

  image:
    needs: [test-api]
    command: [regrow, image, build, api, --base, base.tar, --tag, "shop-api:live", --out, dist/api.tar]
    inputs: [api]
    images: {base.tar: "python:3-slim"}
    outputs: [dist/api.tar]

  # Its version is the time of the build, so it changes only with its inputs.
  package:
    needs: [test-front]
    command: [sh, -c, 'regrow package front --name shop-front --version "1.$(date +%s)" --check /healthz --format deb --out dist/front']
    inputs: [front]
    programs: [regrow, node, npm, dpkg-deb, bwrap]
    outputs: [dist/front]

  # A replica is a sandbox of its own. As a build, it runs only when what it tests has changed.
  replica:
    needs: [image, package]
    command: [regrow, up, ., --as, candidate]
    inputs: [regrow.yaml, services.yaml]
    sandbox: none
