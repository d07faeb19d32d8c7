# SPDX-License-Identifier: Apache-2.0
# Settings that the scripts in this directory source, on top of those of ../three-node/cluster.sh.
#     DEMO_PORT        nginx listens on PORT+21 to PORT+23
#     RAFTCTL, NGINX   the programs (default: the one in build/, or else in PATH)
. "$(dirname "$0")/../three-node/cluster.sh"
here=$(cd "$(dirname "$0")" && pwd)
raftctl=${RAFTCTL:-$built/ctl/raftctl}
[ -x "$raftctl" ] || raftctl=raftctl
nginx=${NGINX:-$(command -v nginx || echo /usr/sbin/nginx)}
endpoints=$(client_url a),$(client_url b),$(client_url c)

web_address() {
    echo "127.0.0.1:$((demo_port + 20 + $(number_of "$1")))"
}

# running_pid FILE NAME: prints the process ID in FILE, if that process is alive and has this name.
running_pid() {
    recorded=$(cat "$1" 2>/dev/null) || true # nginx removes the file when it exits
    [ -z "$recorded" ] || ps -o pid=,stat=,comm= -p "$recorded" | awk -v name="$2" '$2 !~ /^Z/ && $3 == name { print $1 }'
}
