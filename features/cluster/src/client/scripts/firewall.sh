#!/bin/sh
# Changes ufw or firewalld. It only adds rules that accept, and removes only its own. So ssh stays as it is.
#   open PUBLIC-PORTS NODE-PORTS ADDRESS…  opens the public ports for all, and the others for these addresses
#   missing …                              prints the rules that `open` would add
#   close ADDRESS                          removes the rules for this address
# The ports are words such as 8500/tcp and 20000-29999/tcp.
# shellcheck source=features/cluster/src/client/scripts/lib.sh
. ./lib.sh
set -f

# These mark the rules for nodes. firewalld has no comments, so a priority does it there.
comment="comment 'Regrow node'"
priority='priority="7946"'

ports_of() { # PROTOCOL PORT…: as ufw lists them
    protocol=$1
    shift
    printf '%s\n' "$@" | sed -n "s|/$protocol||p" | tr - : | paste -sd ,
}

# shellcheck disable=SC2086 # lists of ports
ufw_rules() { # PUBLIC-PORTS NODE-PORTS ADDRESS…: as `ufw show added` prints them
    tcp=$(ports_of tcp $2) udp=$(ports_of udp $2)
    for port in $1; do echo "allow $port"; done
    shift 2
    for address in "$@"; do
        echo "allow from $address to any port $tcp proto tcp $comment"
        echo "allow from $address to any port $udp proto udp $comment"
    done
    ufw_denies_outgoing || return 0
    echo "allow out on regrow+ $comment"
    for address in "$@"; do
        echo "allow out to $address port $tcp proto tcp $comment"
        echo "allow out to $address port $udp proto udp $comment"
    done
}

ufw_added() { ufw show added | sed -n 's/^ufw //p'; }

ufw_missing() {
    added=$(ufw_added)
    ufw_rules "$@" | while read -r rule; do
        # The user's own rule may have a comment.
        printf '%s\n' "$added" | sed 's/ comment .*//' | grep -qxF -- "${rule% comment *}" || echo "$rule"
    done
}

ufw_open() { ufw_missing "$@" | xargs -r -L 1 ufw; }

ufw_close() { # ADDRESS
    ufw_added | grep -F -e "from $1 to" -e "out to $1 port" | sed -n "s/ $comment\$//p" | xargs -r -L 1 ufw delete
}

# The zones of the interfaces that lead to other machines.
zones() {
    ip -o address show scope global | awk '$2 !~ /^(docker|br-|podman|cni|regrow)/ { print $2 }' | sort -u | while read -r name; do
        firewall-cmd --get-zone-of-interface="$name" 2>/dev/null || firewall-cmd --get-default-zone
    done | sort -u
}

firewalld_rules() { # PUBLIC-PORTS NODE-PORTS ADDRESS…: as options of firewall-cmd
    for port in $1; do echo "--add-port=$port"; done
    ports=$2
    shift 2
    for address in "$@"; do
        case $address in *:*) family=ipv6 ;; *) family=ipv4 ;; esac
        for port in $ports; do
            echo "--add-rich-rule=rule $priority family=\"$family\" source address=\"$address\"" \
                "port port=\"${port%/*}\" protocol=\"${port#*/}\" accept"
        done
    done
}

firewalld_missing() {
    for zone in $(zones); do
        present=$(firewall-cmd --permanent --zone="$zone" --list-all | tr '\t\n' '  ')
        firewalld_rules "$@" | while read -r rule; do
            case "$present " in *" ${rule#*=} "*) ;; *) echo "--zone=$zone $rule" ;; esac
        done
    done
}

# Changes the running firewall, and then its files. A reload instead would drop the user's rules that are not saved.
firewalld_change() { # ZONE, with one option on each line of the input
    options=$(cat)
    [ -n "$options" ] || return 0
    printf '%s' "$options" | xargs -d '\n' firewall-cmd --zone="$1" >/dev/null
    printf '%s' "$options" | xargs -d '\n' firewall-cmd --permanent --zone="$1" >/dev/null
}

firewalld_open() {
    # The private network has its own rules, and only nodes have its keys.
    echo '--add-interface=regrow+' | firewalld_change trusted
    for zone in $(zones); do
        firewalld_rules "$1" '' | firewalld_change "$zone"
        firewalld_rules "$@" | sed '/^--add-port/d' | firewalld_change "$zone"
    done
}

firewalld_close() { # ADDRESS
    for zone in $(zones); do
        firewall-cmd --permanent --zone="$zone" --list-rich-rules | grep -F "$priority" | grep -F "address=\"$1\"" |
            sed 's/^/--remove-rich-rule=/' | firewalld_change "$zone"
    done
}

verb=$1 firewall=$(active_firewall)
shift
[ -z "$firewall" ] || "${firewall}_$verb" "$@"
