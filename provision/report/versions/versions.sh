# shellcheck shell=sh
# Prints the version of each installed program in its arguments, then the
# static pod manifests. It prefixes their lines with "| ".
# shellcheck disable=SC2086 # $how holds several arguments

LC_ALL=C
export LC_ALL
for name; do
	command -v "$name" >/dev/null || continue
	case $name in
	kubeadm) how='version -o short' ;;
	kubectl) how='version --client' ;;
	haproxy) how=-v ;;
	*) how=--version ;;
	esac
	echo "program=$name"
	"$name" $how </dev/null 2>&1 | sed -e 's/^/| /' -e 3q
done
for file in /etc/kubernetes/manifests/*.yaml; do
	[ -f "$file" ] || continue
	echo "manifest=$file"
	sed -e 's/^/| /' "$file"
	echo
done
exit 0
