#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# systemd understands the units that are installed, and finds little in raftd's that somebody could use.
# The units have only settings that suit systemd 239 and the SELinux policy of Fedora and Red Hat.
set -eu
src=$(cd "$(dirname "$0")/../.." && pwd)
build=$(cd "${top_builddir:-.}" && pwd)

# Before you add a setting, check that systemd 239 has it, and that the policy lets init_t make its mounts (init.te).
KNOWN='After AmbientCapabilities Before CapabilityBoundingSet ConditionPathExists Conflicts DefaultDependencies Description Documentation
Environment EnvironmentFile ExecReload ExecStart ExecStartPost ExecStartPre ForceUnmount KillMode LazyUnmount LimitCORE LockPersonality
MemoryDenyWriteExecute NoNewPrivileges Options PrivateDevices PrivateTmp ProtectControlGroups ProtectHome ProtectKernelModules
ProtectKernelTunables ProtectSystem RemoveIPC Requires RemainAfterExit Restart RestartPreventExitStatus RestartSec RestrictAddressFamilies
RestrictNamespaces RestrictRealtime RuntimeDirectory StateDirectory StateDirectoryMode SyslogIdentifier SystemCallArchitectures
SystemCallErrorNumber SystemCallFilter TimeoutSec TimeoutStartSec Type UMask User WantedBy Wants What Where'
IGNORED_BY_239='ProcSubset ProtectClock ProtectHostname ProtectKernelLogs ProtectProc RestrictSUIDSGID' # raftd does not rely on them
# The policy allows mounts on ordinary files and directories, but not on sockets. "hidden" is a link to /etc/raftd.
MOUNT_POINTS='/etc/raftd /etc/raftfs /etc/raftfs/sync /run/raftfs-renew/hidden'

# WORD LIST
is_in() {
    echo "$2" | tr ' ' '\n' | grep -qxF -e "$1"
}

said=$(for unit in "$src"/etc/*.service.in "$src"/etc/*.mount "$src"/etc/*.target; do
    grep -v '^[#[]\|^$' "$unit" | while IFS='=' read -r name value; do
        case $name in
        InaccessiblePaths | ReadOnlyPaths | ReadWritePaths)
            for path in $value; do
                is_in "${path#-}" "$MOUNT_POINTS" || echo "$unit: SELinux may forbid a mount on $path"
            done
            ;;
        *) is_in "$name" "$KNOWN $IGNORED_BY_239" || echo "$unit: $name= is not known to work on Red Hat 8" ;;
        esac
    done
    # Through a Unix socket, root can have systemd run any command.
    if grep -q '^ProtectSystem=' "$unit" && ! grep -q '^User=' "$unit"; then
        grep -qx Environment=RAFTFS_FORBID_UNIX_SOCKETS=yes "$unit" || echo "$unit: the service can leave its sandbox"
    fi
    ! grep '^RestrictAddressFamilies=' "$unit" | grep -qv AF_UNIX || echo "$unit: the service cannot resolve .local names"
done)
[ -z "$said" ] || { echo "$said"; exit 1; }

command -v systemd-analyze >/dev/null || { echo "SKIP: no systemd-analyze (Debian: systemd)"; exit 77; }
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT INT TERM
for unit in "$src"/etc/*.service.in; do
    name=$(basename "$unit" .in | sed 's/-sync/&@app/')
    sed "s|@bindir[@]/raftd|$build/raftd/raftd|; s|@bindir[@]|$build/ctl|" "$unit" >"$dir/$name"
done
cp "$src"/etc/*.mount "$src"/etc/*.target "$dir"

# Whatever it says is a fault, also where it goes on. Pages of the manual are not installed yet.
said=$(systemd-analyze verify --man=no "$dir"/* 2>&1) || said="$said (failed)"
[ -z "$said" ] || { echo "$said"; exit 1; }
systemd-analyze security --offline=true --threshold=20 --no-pager "$dir/raftd.service" >"$dir/said" || { cat "$dir/said"; exit 1; }
tail -n 1 "$dir/said"
