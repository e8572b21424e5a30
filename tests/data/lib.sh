#!/bin/bash
# Questions about data. A script sources this after another library.

listed() { # The node, owners and state of all data, one a line
    regrow data ls --json | jq -r '.[] | "\(.node) \(.owners | join(",")) \(.state) \(.location | split("/") | last)"'
}

runs_on() { # INSTANCE NODE
    regrow status --json | jq -e --arg id "$1" --arg node "$2" '.groups[].instances[] | select(.id == $id) | .healthy and .node == $node'
}

is_refused() { # PATTERN: an instance cannot start for this reason
    soon has "cannot start .*$1" regrow status
}

stop_group() { # GROUP
    regrow group scale "$1" 0 --wait 1m
}

only_pid() { # Of the cluster's one instance
    regrow status --json | jq -e '.groups[0].instances[0].pid'
}
