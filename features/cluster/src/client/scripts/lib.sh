# shellcheck shell=sh disable=SC2034
# The paths and functions of all scripts here. It takes the place of their line that reads it.
set -eu
umask 022
export LC_ALL=C DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
PATH=$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/sbin
data=/var/lib/regrow
settings=/etc/regrow/agent.yaml
unpackaged=/usr/local/bin/regrow
unit=/usr/local/lib/systemd/system/regrow.service
# Has the previous program, and the digests of the last package and of its program.
notes=/usr/local/lib/regrow
# Has etcd and HAProxy where they came with a release. packaging/programs.sh builds them for this path.
brought=$notes/programs
program=/usr/bin/regrow
[ ! -e $unpackaged ] || program=$unpackaged

has() { command -v "$1" >/dev/null; }
has_systemd() { [ -d /run/systemd/system ]; }
digest() { sha256sum <"$1" | cut -c -64; }
is_in_use() { [ -e $data/agent.id ] && ! flock -ns $data/agent.id true; }

version_of() { # PROGRAM: etcd or HAProxy
    case $1 in
    *etcd) ETCD_UNSUPPORTED_ARCH=arm64 "$1" --version ;;
    *) "$1" -v ;;
    esac
}

# Prints ufw, firewalld or nothing.
active_firewall() {
    if has ufw && grep -qsix 'ENABLED=.\?yes.\?' /etc/ufw/ufw.conf; then
        echo ufw
    elif has firewall-cmd && firewall-cmd --quiet --state 2>/dev/null; then
        echo firewalld
    fi
}

fail() {
    printf '%s\n' "$@" >&2
    exit 1
}

# Prints nothing if no agent runs that these scripts can stop.
agent_pid() {
    if has_systemd; then
        systemctl show -p MainPID regrow | sed 's/.*=//; /^0$/d'
    elif [ -s $data/agent.pid ] && is_in_use && grep -qsa 'agent.--data' "/proc/$(cat $data/agent.pid)/cmdline"; then
        cat $data/agent.pid
    fi
}

# The script of an interrupted command may still run.
take_turn() {
    mkdir -p $notes
    exec 9>$notes/lock
    flock 9
}

# The output goes to a file, so that a lost connection does not end a package manager half way.
logged() { # COMMAND…
    "$@" </dev/null >$notes/log 2>&1 9>&-
}

# A new machine often installs its own updates first, and holds the locks.
apt() { # ARGUMENT…
    for _ in $(seq 100); do
        logged apt-get -q -y --no-install-recommends -o Dpkg::Options::=--force-confold "$@" && return
        if grep -q 'dpkg was interrupted' $notes/log; then
            logged dpkg --force-confold --configure -a || return
        else
            grep -q 'Could not get lock' $notes/log || return
            sleep 3
        fi
    done
    return 1
}

# apt also fails for another package that is half configured.
apt_install() { apt install "$1" || dpkg-query -W -f '${Status}' "$1" 2>/dev/null | grep -q 'ok installed'; } # PACKAGE

add_package() { # PACKAGE DEBIAN-PACKAGE
    if has apt-get; then
        # Debian would start the server at once, and etcd's takes the agent's port.
        case $1 in etcd | haproxy) if has_systemd; then logged systemctl mask "$1"; fi ;; esac
        apt_install "$2" || { apt update || true; apt_install "$2"; }
    elif has dnf; then
        logged dnf -y install "$1"
    elif has zypper; then
        logged zypper --non-interactive install "$1"
    else
        echo "there is no apt-get, dnf or zypper" >$notes/log
        return 1
    fi
}

package_error() { grep -m 1 -E '^(E|Error):' $notes/log || tail -n 1 $notes/log; }

# A minimal RHEL has none.
need_tar() { has tar || add_package tar tar || fail "cannot install the package tar: $(package_error)"; }

# A file that is moved keeps the label of SELinux that it got in its first folder.
relabel() { ! has restorecon || restorecon -R "$@" || true; } # PATH…

ufw_denies_outgoing() { grep -qsE '^DEFAULT_OUTPUT_POLICY="?(DROP|REJECT)' /etc/default/ufw; }
