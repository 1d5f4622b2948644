# shellcheck shell=sh
# Defines the shell function keep DOCUMENTS FILE, which saves the kubeadm
# documents that were just applied.
# shellcheck disable=SC2174 # only the last directory needs the mode

keep() {
	mkdir -p -m 0700 -- "${2%/*}"
	cp -p -- "$1" "$2.part"
	sync -d -- "$2.part"
	mv -f -- "$2.part" "$2"
}
