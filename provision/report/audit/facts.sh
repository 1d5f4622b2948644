#!/bin/sh
# Prints what the audit judges of a node, one fact a line:
#
#	flag COMPONENT WORD          a word of the command line of what runs, not of its manifest
#	env etcd NAME=VALUE          a variable that etcd reads like a flag
#	file GROUP MODE OWNER PATH
#	text NAME LINE               a line of a file that a flag names, as the process sees it
#
# It needs the function "processes". It prints no key.
__PROCESSES__
api_argument=$1  # identifies this host's API server
etcd_argument=$2 # and its etcd

files() {
	group=$1
	shift
	[ $# = 0 ] || stat -L -c "file $group %a %U:%G %n" -- "$@" 2>/dev/null
}

found() {
	group=$1
	shift
	find -H /etc/kubernetes/pki "$@" -exec stat -L -c "file $group %a %U:%G %n" -- {} + 2>/dev/null
}

# words PID FILE prints a process's cmdline or environ. It prints nothing without a PID.
words() { [ -z "$1" ] || tr '\0' '\n' <"/proc/$1/$2"; }

# named PID FLAG prints the last value of a flag, which may be --a-b=VALUE, --a_b=VALUE or --a-b VALUE.
named() {
	words "$1" cmdline | {
		value='' previous=''
		while IFS= read -r word; do
			case $previous in -"$2" | --"$2") value=$word ;; esac
			previous=${word%%=*}
			case $previous in *_*) previous=$(printf %s "$previous" | tr _ -) ;; esac
			case $previous=$word in -"$2"=*=* | --"$2"=*=*) value=${word#*=} previous='' ;; esac
		done
		printf '%s\n' "$value"
	}
}

# content PID FLAG prints the file that a flag names, from inside the process's container.
content() {
	file=$(named "$1" "$2")
	case $file in
	'') ;;
	/*) cat -- "/proc/$1/root$file" 2>/dev/null && echo ;;
	*) cat -- "/proc/$1/cwd/$file" 2>/dev/null && echo ;;
	esac
}

certificates() { content "$@" | sed -n '/-BEGIN CERTIFICATE-/,/-END CERTIFICATE-/p'; }

api=$(processes kube-apiserver "$api_argument" | head -n 1)
etcd=$(processes etcd "$etcd_argument" | head -n 1)
controllers=$(processes kube-controller --kubeconfig=/etc/kubernetes/controller-manager.conf | head -n 1)
scheduler=$(processes kube-scheduler --kubeconfig=/etc/kubernetes/scheduler.conf | head -n 1)
proxy=$(processes kube-proxy --config=/var/lib/kube-proxy/config.conf | head -n 1)
kubelet=$(systemctl show --property MainPID --value kubelet.service | grep -vx 0)

words "$api" cmdline | sed 's/^/flag kube-apiserver /'
words "$etcd" cmdline | sed 's/^/flag etcd /'
words "$controllers" cmdline | sed 's/^/flag kube-controller /'
words "$scheduler" cmdline | sed 's/^/flag kube-scheduler /'
words "$kubelet" cmdline | sed 's/^/flag kubelet /'
words "$etcd" environ | sed -nE 's/^ETCD_([A-Z_]*(AUTO_TLS|CERT_AUTH|_FILE))=/env etcd \1=/p'

cd /etc/kubernetes || exit
for name in kube-apiserver kube-controller-manager kube-scheduler etcd; do files "$name" "$PWD/manifests/$name.yaml"; done
for name in scheduler.conf controller-manager.conf; do files "$name" "$PWD/$name"; done
kubeconfig=$(named "$kubelet" kubeconfig)
files kubelet.conf "${kubeconfig:-$PWD/kubelet.conf}"
files admin "$PWD/admin.conf" "$PWD/super-admin.conf"
found pki
found certificates -name '*.crt'
found keys -name '*.key'
files ca "$PWD/pki/ca.crt"
files cni /etc/cni/net.d/*
files data "$(named "$etcd" data-dir)"
files config "$(named "$kubelet" config)"
# shellcheck disable=SC2046 # systemd separates the paths by spaces
files unit $(systemctl show --property FragmentPath,DropInPaths --value kubelet.service)

# A key has at least 16 bytes, so 22 characters of base64. No field's name is that long.
content "$api" encryption-provider-config | sed -E 's,[A-Za-z0-9+/]{22}[A-Za-z0-9+/]*=*,hidden,g; s/^/text encryption /'
content "$api" authentication-config | sed 's/^/text authentication /'
content "$api" authorization-config | sed 's/^/text authorization /'
content "$scheduler" config | sed 's/^/text scheduler /'
content "$proxy" config | sed 's/^/text proxy /'
certificates "$api" client-ca-file | sed 's/^/text cluster-ca /'
certificates "$etcd" trusted-ca-file | sed 's/^/text etcd-ca /'
exit 0
