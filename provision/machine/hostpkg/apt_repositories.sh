# shellcheck shell=sh
# Prints "yes" if apt can fetch and verify the Release file of any source.
# It uses the host's proxies, logins and keys, but temporary state, no indexes and no hooks.
# The outer timeout covers name lookups, which apt does not limit.

command -v apt-get >/dev/null || exit 0
dir=$(mktemp -d) || exit
trap 'rm -rf "$dir"' EXIT
chmod 755 "$dir" && mkdir -p "$dir/lists/partial" || exit
cat >"$dir/conf" <<END || exit
#clear APT::Update;
#clear Acquire::IndexTargets;
Dir::State::lists "$dir/lists";
Dir::Cache "$dir" { pkgcache ""; srcpkgcache ""; };
pkgCacheFile::Generate "false";
Acquire::Retries "0";
END
timeout -k 1 6 apt-get -c "$dir/conf" update </dev/null >/dev/null 2>&1
for file in "$dir"/lists/*Release; do
	case ${file##*/} in *_cdrom*) continue ;; esac
	if [ -s "$file" ]; then echo yes; break; fi
done
