# shellcheck shell=sh
# Prints "KIND IDENTITY PATH" for each file and each directory with content that matches a pattern.
# KIND is "own" if it lies on the host's own disk with nothing mounted below it, and "mounted" otherwise.
# IDENTITY is the same on two hosts only if they see the same file.

set -u
IFS=
mounts=$(cut -d ' ' -f 5 /proc/self/mountinfo | tr '\n' ' ')
for pattern; do
	for path in $pattern; do
		[ -e "$path" ] || continue
		if [ -d "$path" ] && [ -z "$(find "$path/" -mindepth 1 -print -quit)" ]; then continue; fi
		case $(stat -f -c %T -- "$path") in
		ext* | xfs | btrfs | zfs | f2fs | bcachefs | overlay* | tmpfs) kind=own ;;
		*) kind=mounted ;;
		esac
		case " $mounts" in *" $(readlink -f -- "$path" | sed 's/ /\\040/g')/"*) kind=mounted ;; esac
		printf '%s %s %s\n' "$kind" "$(stat -L -c '%i@%.9W' -- "$path")" "$path"
	done
done
