#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# scripts/draft-release uploads a whole release with its checksums and notes, or nothing. A stand-in plays gh.
set -eu
src=$(cd "$(dirname "$0")/../.." && pwd)
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

fail() {
    echo "$*"
    cat out
    exit 1
}

# TAG TEXT
expect_refusal() {
    ! scripts/draft-release "$1" twelve thirteen >out 2>&1 || fail "it accepted $1 without an error about $2"
    grep -qF "$2" out || fail "the error does not name $2"
    [ ! -e uploaded ] || fail "it made a draft"
}

mkdir -p scripts packaging bin twelve/work thirteen
cp "$src/scripts/draft-release" scripts
cp "$src/packaging/version.sh" packaging
cat >bin/gh <<'END'
#!/bin/sh
echo "$*" >arguments
mkdir uploaded
for word; do [ ! -f "$word" ] || cp "$word" uploaded; done
END
chmod 755 bin/gh
PATH=$dir/bin:$PATH
for name in .tar.gz -linux-amd64.tar.gz -linux-arm64.tar.gz -1.x86_64.rpm -1.aarch64.rpm; do echo "$name" >"twelve/raftfs-1.2.0$name"; done
touch twelve/raftfs_1.2.0+deb12_amd64.deb twelve/raftd_1.2.0+deb12_amd64.deb twelve/SHA256SUMS twelve/work/raftfs-1.2.0.log
touch thirteen/raftfs_1.2.0+deb13_amd64.deb thirteen/raftd_1.2.0+deb13_amd64.deb thirteen/raftd_1.1.0+deb13_amd64.deb thirteen/build.log
printf '%s\n' 'raftfs 1.2.0 (not released)' ==== '' new '' 'raftfs 1.1.0 (2020-01-01)' ==== '' old >NEWS

expect_refusal v1.2.0 '1.2.0~'
sed -i 's/not released/2020-02-02/' NEWS
expect_refusal v1.1.0 'version 1.2.0'
expect_refusal v1.2.0 library-sources
touch twelve/raftfs-1.2.0-library-sources.tar
scripts/draft-release v1.2.0 twelve thirteen >out 2>&1 || fail "it refused a whole release"
grep -q '^release create v1.2.0 --draft ' arguments || fail "it made no draft: $(cat arguments)"
[ "$(cat uploaded/notes)" = new ] || fail "the notes are $(cat uploaded/notes)"
[ "$(find uploaded -name 'raft*' | wc -l)" = 10 ] || fail "it uploaded $(ls uploaded)"
[ "$(cd uploaded && sha256sum --check SHA256SUMS | grep -c ': OK$')" = 10 ] || fail "SHA256SUMS does not cover every file"
