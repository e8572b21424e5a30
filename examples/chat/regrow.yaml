# Ansible from Slack. docs/toolbox/chat.md shows how to create the app; replace the ids with those of your workspace.
#
#   @regrow codeupdate api dev
#   @regrow adhoc prod web2.example shell df -h
cluster: shop

chat:
  slack:
    token: {file: slack.token}
    app_token: {file: slack-app.token}
  users:
    U0ALICE: {name: alice, role: operator}
    U0BOB: {name: bob, role: reader}
  channels:
    C0OPS: {}
    direct: {environments: [dev]}
  jobs:
    codeupdate: {arguments: [tag, env]}
    adhoc: {arguments: [env, host, module], rest: args, confirm: true}

jobs:
  codeupdate:
    description: Updates one part of the code
    parameters:
      tag: {type: name, choices: [api, site]}
      env: {type: name, choices: [dev, prod]}
    ansible:
      playbook: codeupdate.yaml
      tags: ["${tag}"]
      target: {inventory: "${env}.ini"}
    concurrency: {keys: ["code-${env}"]}

  adhoc:
    description: Runs one module on a host or a group
    parameters:
      env: {type: name, choices: [dev, prod]}
      host: {type: host}
      module: {type: name}
      args: {default: ""}
    adhoc:
      module: "${module}"
      args: "${args}"
      target: {inventory: "${env}.ini", limit: ["${host}"]}
