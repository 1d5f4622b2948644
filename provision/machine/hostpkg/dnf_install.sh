# shellcheck shell=sh
# Installs the named packages from the host's repositories. It collects dnf's output, so that a lost
# connection does not end dnf in the middle of a transaction.
# One dead repository would fail dnf, but the others may have all that we need.
set -- --setopt=install_weak_deps=0 '--setopt=*.skip_if_unavailable=1' install "$@"

# An older sshd refuses every login once a dependency has lifted OpenSSL alone.
if rpm --query --quiet openssh-server && dnf --assumeno "$@" </dev/null 2>&1 | grep -q '^ *openssl-libs '; then
	set -- --best "$@" openssh-server
fi
said=$(dnf --assumeyes "$@" </dev/null 2>&1) && exit
printf '%s\n' "$said" >&2
exit 1
