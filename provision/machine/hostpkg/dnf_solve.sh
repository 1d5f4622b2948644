# shellcheck shell=sh
# Takes a number N and RPM files, and prints the files that install the first N.
# The command dnf would install every file that it is given; only its library can choose.

exec /usr/bin/python3 - "$@" <<'END'
import sys, dnf

base = dnf.Base()
base.conf.read()
base.conf.install_weak_deps = False
base.fill_sack(load_available_repos=False)
offered = base.add_remote_rpms(sys.argv[2:])
installed = {package.name: package for package in base.sack.query().installed()}


def resolve():
    try:
        base.resolve()
    except dnf.exceptions.Error as problem:
        sys.exit(str(problem))
    return {package.name: package for package in base.transaction.install_set}


for package in offered[:int(sys.argv[1])]:
    base.package_install(package)
chosen = resolve()

# An sshd that was built for OpenSSL 3.0 refuses every login with a later minor release.
if "openssl-libs" in chosen and "openssl-libs" in installed and "openssh-server" in installed:
    newer = [package for package in offered if package.name == "openssh-server" and package.evr_gt(installed["openssh-server"])]
    if newer:
        base.package_install(newer[0])
        chosen = resolve()
    elif installed["openssl-libs"].version.startswith("3.0.") and not chosen["openssl-libs"].version.startswith("3.0."):
        sys.exit("%s would stop the host's sshd, and the bundle has no newer openssh-server" % chosen["openssl-libs"])

for change in base.transaction:
    if change.action == dnf.transaction.PKG_DOWNGRADE:
        sys.exit("the host has a newer %s than %s" % (change.pkg.name, change.pkg))
for package in chosen.values():
    print(package.localPkg())
END
