# shellcheck shell=bash
# Changes the snapshot files on a master. $1 names one of the functions below, and the rest are its arguments.
# A file that is arriving has the suffix .part, and holds the beginning of the whole.
# Ends with 43 if a sum is wrong, and with 47 if another run uses the directory.
set -euo pipefail
umask 077

fail() {
	echo "$2" >&2
	exit "$1"
}

sum_of() { if command -v openssl >/dev/null; then openssl dgst -sha256 -r; else sha256sum; fi | cut -c 1-64; }

best_codec() { if command -v zstd >/dev/null; then echo zstd; else echo gzip; fi; }

# write_at flushes every 8 MiB, because etcd's own flushes wait for ours. It does not append, so the
# writer of a lost connection does no harm beside a new one.
write_at() { dd of="$1" seek="$2" bs=8M iflag=fullblock oflag=seek_bytes,dsync conv=notrunc status=none; }

# expire deletes a directory once nobody has locked it for some seconds, or when the host shuts down.
expire() {
	local dir=$1 seconds=$2
	# shellcheck disable=SC2016
	local loop='idle=0
while [ -d "$1" ] && [ "$idle" -lt "$2" ]; do
	sleep 5
	if flock -n 9 9<"$1"; then idle=$((idle + 5)); else idle=0; fi
done'
	# systemd expands each single $ of a command.
	systemd-run --quiet --collect --description="ha-install deletes an abandoned snapshot" \
		--property="ExecStopPost=/bin/rm -rf $dir" /bin/sh -c "${loop//\$/\$\$}" sh "$dir" "$seconds"
}

# save makes a new directory with a snapshot of this master's member, and prints the size of the file.
# With seconds other than 0, the directory is not replaced if it exists, and it expires.
save() {
	local endpoint=$1 pki=$2 file=$3 seconds=$4 dir=${3%/*} saving
	if [ "$seconds" = 0 ]; then
		rm -rf -- "$dir"
		mkdir -p -- "$dir"
	else
		find "${dir%/*}" -maxdepth 1 -name 'transit-*' -mmin +1440 -exec rm -rf -- {} + # left by a loss of power
		[ ! -e "$dir" ] || fail 47 "another run uses $dir"
		mkdir -- "$dir"
		expire "$dir" "$seconds"
	fi
	exec 9<"$dir"
	flock -s 9
	etcdctl --endpoints "$endpoint" --cacert "$pki/ca.crt" --cert "$pki/healthcheck-client.crt" --key "$pki/healthcheck-client.key" \
		snapshot save "$file" >/dev/null 2>"$dir/log" &
	saving=$!
	while kill -0 "$saving" 2>/dev/null; do
		sync -d -- "$file.part" 2>/dev/null || true
		sleep 0.05
	done
	wait "$saving" || fail 1 "etcdctl: $(tail -n 1 -- "$dir/log")"
	rm -f -- "$dir/log"
	stat -c %s -- "$file"
}

# send prints a file from an offset on, compressed.
send() {
	local file=$1 offset=$2
	exec 9<"${file%/*}"
	flock -s 9
	tail -c "+$((offset + 1))" -- "$file" | "$(best_codec)" -1 -c
}

# begin prints how many bytes of a file have arrived, and the best compression that this host reads.
begin() {
	local file=$1 size=$2
	mkdir -p -- "${file%/*}"
	: >>"$file.part"
	if [ "$(stat -c %s -- "$file.part")" -gt "$size" ]; then rm -- "$file.part" && : >"$file.part"; fi
	echo "$(stat -c %s -- "$file.part") $(best_codec)"
}

# receive continues a file with the compressed input.
receive() {
	local file=$1 offset=$2 codec=$3
	"$codec" -d -c | write_at "$file.part" "$offset"
}

# seal compresses and encrypts a piece of a file into a store, where it is named by its sum. The key
# comes on standard input. It deletes the pieces that the last arguments name, and prints "SUM SIZE CODEC".
seal() {
	local file=$1 offset=$2 length=$3 codec=$4 store=$5 piece sum
	shift 5
	cd -- "$store"
	rm -f -- "$@"
	command -v "$codec" >/dev/null || codec=gzip
	piece=$(mktemp piece.XXXXXXXX)
	exec 3<&0
	dd if="$file" skip="$offset" count="$length" bs=1M iflag=skip_bytes,count_bytes status=none |
		"$codec" -1 -c | openssl enc -aes-256-ctr -pbkdf2 -pass fd:3 >"$piece"
	sum=$(sum_of <"$piece")
	mv -- "$piece" "$sum"
	echo "$sum $(stat -c %s -- "$sum") $codec"
}

# unseal continues a file with FILE.piece, which has been compared with the sum that seal printed.
unseal() {
	local file=$1 offset=$2 codec=$3
	openssl enc -d -aes-256-ctr -pbkdf2 -pass fd:3 3<&0 <"$file.piece" | receive "$file" "$offset" "$codec"
	rm -f -- "$file.piece"
}

# accept gives a file its name if it has the sum, or if the sum is empty. Otherwise it deletes what has arrived.
accept() {
	local file=$1 sum=$2
	rm -f -- "$file.piece" "${file%/*}/.${file##*/}.piece.ha-install-part"
	if [ -n "$sum" ] && [ "$(sum_of <"$file.part")" != "$sum" ]; then
		rm -f -- "$file.part"
		fail 43 "$file arrived with a wrong checksum"
	fi
	sync -d -- "$file.part"
	rm -f -- "$file" # mv refuses another link to the same file
	mv -T -- "$file.part" "$file"
	sync -d -- "${file%/*}/"
}

# link gives a file a second name, or copies it to another file system.
link() {
	local from=$1 file=$2 sum=$3
	mkdir -p -- "${file%/*}"
	rm -f -- "$file.part"
	ln -- "$from" "$file.part" 2>/dev/null || write_at "$file.part" 0 <"$from"
	accept "$file" "$sum"
}

# commit gives a complete directory its name.
commit() {
	local draft=$1 dir=$2
	mv -T -- "$draft" "$dir"
	sync -d -- "${dir%/*}/"
}

# remove deletes files and directories. The manifest goes first, so that the rest is no backup.
remove() {
	local path
	for path; do
		[ ! -d "$path" ] || rm -f -- "$path/manifest.json"
		rm -rf -- "$path"
	done
}

"$@"
