# shellcheck shell=sh
# Prints a master's free and total KiB, its kubelet's configuration, its tools, and what its stores of backups hold.
# The arguments are the directory of a restore's snapshot, and then the stores.
set -u
restore=$1
shift
disk=${restore%/*}
until [ -d "$disk" ]; do disk=$(dirname "$disk"); done
df -k --output=avail,size "$disk" | tail -n 1 | { read -r free total && echo "space $free $total"; }
echo "kubelet $(base64 -w 0 2>/dev/null </var/lib/kubelet/config.yaml)"
for tool in etcdctl perl; do
	if command -v "$tool" >/dev/null; then echo "tool $tool"; fi
done
for file in "$restore"/*.db; do
	if [ -f "$file" ]; then echo "path $file"; fi
done
for store; do
	for path in "$store"/*Z "$store"/.*Z.part; do
		if [ -d "$path" ]; then echo "path $path"; fi
	done
	for file in "$store"/*Z/manifest.json "$store"/*Z.run; do
		if [ -f "$file" ]; then echo "file $(head -c 1048576 -- "$file" | base64 -w 0) $file"; fi
	done
	stat -L -c 'size %s %n' -- "$store"/*Z/snapshot.db "$store"/*Z/keys.tar.age 2>/dev/null || true
done
