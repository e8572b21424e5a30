# Launches, lists and terminates machines on EC2, by the job server's API or from chat. See README.md.
# It needs a launch template ROLE-ENV for each role and environment. Replace the region, the subnet and the addresses.
cluster: ops

pools:
  web-prod: {elastic: us-east-1, addresses: [203.0.113.10]}

jobs:
  launch:
    description: Launches a machine and applies its role
    parameters:
      env: {type: name, choices: [dev, prod]}
      role: {type: name, choices: [web, db]}
      machine: {type: name, pattern: "[a-z][a-z0-9-]*", description: Its name. The same name never launches a second machine}
      eip: {type: boolean, default: false, description: Give it an elastic IP of the pool ROLE-ENV}
    concurrency: {keys: ["machine-${env}-${machine}"]}
    on_loss: retry
    steps:
      - name: launch
        regrow:
          command: [ec2, launch, "${machine}", --role, "${role}", --env, "${env}", "--elastic-ip=${eip}",
                    --launch-template, "${role}-${env}", --region, us-east-1, --subnet, subnet-0a1b2c3d]
      - name: bootstrap
        ansible: {playbook: bootstrap.yaml, target: {inventory: "localhost,"}}

  machines:
    description: Lists the machines of an environment
    parameters:
      env: {type: name, choices: [dev, prod]}
    regrow: {command: [ec2, ls, --env, "${env}", --region, us-east-1]}

  terminate:
    description: Terminates a machine
    parameters:
      env: {type: name, choices: [dev, prod]}
      machine: {type: name}
    concurrency: {keys: ["machine-${env}-${machine}"]}
    regrow: {command: [ec2, terminate, "${machine}", --env, "${env}", --region, us-east-1, --yes]}
