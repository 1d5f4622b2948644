package controlplane

// SaveDocumentsFunction defines the shell function keep DOCUMENTS FILE, which saves the kubeadm
// documents that were just applied.
const SaveDocumentsFunction = `keep() {
	mkdir -p -m 0700 -- "${2%/*}"
	cp -p -- "$1" "$2.part"
	sync -- "$2.part"
	mv -f -- "$2.part" "$2"
}
`

// FreeSpaceFunction defines the shell function room DIRECTORY, which fails if less than
// preflight.StagingMB is free.
const FreeSpaceFunction = `room() {
	need_kb=32768
	free=$(df -Pk -- "$1" | awk 'NR == 2 { print $4 }')
	if [ "$free" -lt "$need_kb" ]; then
		echo "no room: $free kB are free in $1, $need_kb are needed; nothing was exchanged" >&2
		exit 1
	fi
}
`

// CopyDirScript copies a directory atomically, unless the copy exists.
const CopyDirScript = `set -eu
[ ! -e "$2" ] || exit 0
umask 077
mkdir -p -- "${2%/*}"
rm -rf -- "$2.part"
cp -a -- "$1" "$2.part"
mv -- "$2.part" "$2"
`
