#!/bin/sh
# Installs the packages of Debian or Ubuntu that are called, if they are not there:
#   deps.sh [go] [lint] [tests] [lab] [machines] [browser] [release] [image] [patches]
# Without root it uses sudo.
set -eu
missing=
need() { # need PACKAGE FILE
	[ -e "$2" ] || missing="$missing $1"
}
of_go() { need golang-go /usr/bin/go; need ca-certificates /etc/ssl/certs/ca-certificates.crt; }
of_lint() { need shellcheck /usr/bin/shellcheck; need git /usr/bin/git; }
of_tests() {
	need haproxy /usr/sbin/haproxy
	need keepalived /usr/sbin/keepalived
	need openssh-server /usr/sbin/sshd
	need openssh-client /usr/bin/ssh
	need openssh-sftp-server /usr/lib/openssh/sftp-server
	need iproute2 /sbin/ip
	need iptables /usr/sbin/iptables
	need rsync /usr/bin/rsync
	need openssl /usr/bin/openssl
	need sudo /usr/bin/sudo
	need busybox-static /usr/share/lintian/overrides/busybox-static
	need strace /usr/bin/strace
	need systemd /usr/bin/systemd-socket-activate
	need util-linux /usr/bin/nsenter
	need dnf /usr/bin/dnf
	need rpm /usr/bin/rpmbuild
	need createrepo-c /usr/bin/createrepo_c
	need ansible-core /usr/bin/ansible-inventory
	recent_sshd
	promtool=${HA_INSTALL_CACHE:-$HOME/.cache/ha-install}/promtool
	[ -x "$promtool" ] || fetch_promtool
	command -v helm >/dev/null || fetch_helm "${HA_INSTALL_CACHE:-$HOME/.cache/ha-install}/helm"
}
# Debian has no helm. The Makefile puts PREFIX/bin on the PATH.
fetch_helm() {
	if [ -x "$1/bin/helm" ]; then
		return 0
	elif command -v micromamba >/dev/null; then
		micromamba create -q -y -p "$1" -c conda-forge kubernetes-helm >/dev/null
	else
		GOBIN=$1/bin go install helm.sh/helm/v4/cmd/helm@v4.3.3
	fi
}
# Before Debian 13 it comes only with the server, which nobody wants installed for a test.
fetch_promtool() (
	cd "$(mktemp -d)"
	trap 'rm -rf "$PWD"' EXIT
	get() { apt-get -qq -o APT::Sandbox::User=root download "$1" 2>/dev/null; }
	get promtool || get prometheus || { $root apt-get update -qq && { get promtool || apt-get -qq download prometheus; }; }
	dpkg-deb -x ./*.deb .
	install -D usr/bin/promtool "$promtool"
)
# PerSourcePenalties came with OpenSSH 9.8, after Debian 12 and Ubuntu 24.04. Without such
# an sshd the tests replay its answer.
recent_sshd() {
	prefix=${HA_INSTALL_CACHE:-$HOME/.cache/ha-install}/openssh
	if [ -x "$prefix/bin/sshd" ] || /usr/sbin/sshd -G -f /dev/null -o PerSourcePenalties=yes >/dev/null 2>&1; then
		return 0
	elif command -v micromamba >/dev/null; then
		micromamba create -q -y -p "$prefix" -c conda-forge 'openssh>=9.8' >/dev/null
	else
		echo "no OpenSSH 9.8 and no micromamba to get it: its penalties are tested against a replay" >&2
	fi
}
of_lab() {
	need openssh-client /usr/bin/ssh
	need iproute2 /sbin/ip
	need iptables /usr/sbin/iptables
	need sudo /usr/bin/sudo
	need rsync /usr/bin/rsync
	need util-linux /usr/bin/nsenter
	need busybox-static /usr/share/lintian/overrides/busybox-static
	need vagrant /usr/bin/vagrant
	# For the programs that look names up as glibc and musl do.
	need gcc /usr/bin/gcc
	need libc6-dev /usr/include/netdb.h
	need musl-tools /usr/bin/musl-gcc
	# For runc.
	need libseccomp-dev /usr/include/seccomp.h
	need pkgconf /usr/bin/pkg-config
	# Of virtual machines the provider is the user's to install.
	[ "${HA_INSTALL_LAB_PROVIDER:-lxc}" = lxc ] || return 0
	need lxc /usr/bin/lxc-start
	need vagrant-lxc /usr/share/rubygems-integration/all/gems/vagrant-lxc-1.4.3
	need mmdebstrap /usr/bin/mmdebstrap
}
of_machines() {
	need qemu-system-x86 /usr/bin/qemu-system-x86_64
	need fdisk /usr/sbin/sfdisk
	need e2fsprogs /usr/sbin/mke2fs
	need qemu-system-arm /usr/bin/qemu-system-aarch64
	# For runc on arm64.
	need gcc-aarch64-linux-gnu /usr/bin/aarch64-linux-gnu-gcc
	need libc6-dev-arm64-cross /usr/aarch64-linux-gnu/lib/libc.a
}
# Only the tests of the report's page need a browser, and not every
# distribution has this one.
of_browser() { need chromium /usr/bin/chromium; }
of_image() { need buildah /usr/bin/buildah; }
of_patches() { need jq /usr/bin/jq; }
of_release() {
	need rpm /usr/bin/rpm
	need qemu-user-static /usr/bin/qemu-aarch64-static
	need man-db /usr/bin/mandb
	need bash-completion /usr/share/bash-completion/bash_completion
	need zsh /usr/bin/zsh
	need fish /usr/bin/fish
}
root=
[ "$(id -u)" = 0 ] || root=sudo
for what; do "of_$what"; done
[ -n "$missing" ] || exit 0

echo "installing:$missing"
fetched=
trap '$root rm -rf "$fetched"' EXIT
# of_bookworm PACKAGE... gets packages of Debian 12 into the directory $fetched. Debian 13 has
# Vagrant and no vagrant-lxc, Ubuntu 24.04 neither; both are Ruby alone.
of_bookworm() {
	fetched=$(mktemp -d)
	chmod 755 "$fetched"
	mkdir -p "$fetched/lists/partial"
	# shellcheck disable=SC2016 # apt expands these
	from=$(apt-get indextargets --format '$(ORIGIN) $(REPO_URI)' 'Created-By: Packages' | awk '$1 == "Debian" && !/security/ { print $2; exit }')
	if [ -z "$from" ]; then # Ubuntu's own packages tell where Debian's are, and bring the keys
		$apt install -y -qq --no-install-recommends python-apt-common debian-archive-keyring >/dev/null || return 1
		from=$(awk '$1 == "BaseURI:" { print $2; exit }' /usr/share/python-apt/templates/Debian.info)
	fi
	echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $from bookworm main" >"$fetched/sources"
	older="$apt -qq -o APT::Sandbox::User=root -o Dir::Etc::SourceList=$fetched/sources -o Dir::Etc::SourceParts=/dev/null -o Dir::State::Lists=$fetched/lists -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache="
	$older update && (cd "$fetched" && $older download "$@" >/dev/null) || return 1
	for deb in "$fetched"/vagrant_*.deb; do
		[ -e "$deb" ] || continue
		# It refuses Ruby 3.2, which it gets on with.
		$root dpkg-deb -R "$deb" "$fetched/vagrant" &&
			$root sed -i '/required_ruby_version/s/< 3\.2/< 3.3/' "$fetched"/vagrant/usr/share/rubygems-integration/all/specifications/vagrant-*.gemspec &&
			$root dpkg-deb --root-owner-group -b "$fetched/vagrant" "$deb" >/dev/null || return 1
	done
}
# sudo hands on no environment; Ubuntu's needrestart asks which services to restart.
apt="$root env DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get"
$apt update -qq
absent='' found=''
for package in $missing; do
	if [ -n "$(apt-cache show "$package" 2>/dev/null)" ]; then # what others only mention is no error
		found="$found $package"
	else
		absent="$absent $package"
	fi
done
case $absent in " vagrant" | " vagrant-lxc" | " vagrant vagrant-lxc")
	# shellcheck disable=SC2086
	if of_bookworm $absent; then
		found="$found $(echo "$fetched"/*.deb)" absent=
	fi ;;
esac
if [ -n "$absent" ]; then
	echo "not to be had from this machine's distribution:$absent; test/evidence.md says where the lab runs" >&2
	exit 1
fi
# The tests start what they need themselves; a service of the package's own
# would take ports.
policy=/usr/sbin/policy-rc.d
if [ ! -e "$policy" ]; then
	printf '#!/bin/sh\nexit 101\n' | $root tee "$policy" >/dev/null
	$root chmod 755 "$policy"
	trap '$root rm -rf "$fetched" "$policy"' EXIT
fi
# shellcheck disable=SC2086
$apt install -y -qq --no-install-recommends $found >/dev/null
