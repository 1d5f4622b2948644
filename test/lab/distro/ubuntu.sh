# Prints the package sources of an Ubuntu release ($1), on a machine that runs
# Debian, as lines of sources.list. The keys that sign Ubuntu come from Debian's own
# archive, of the first release that has them, so that nothing is taken on trust.
set -eu
keys=/usr/share/keyrings/ubuntu-archive-keyring.gpg
templates=/usr/share/python-apt/templates/Ubuntu.info # tells where the archive is
root=
[ "$(id -u)" = 0 ] || root=sudo

[ -e "$templates" ] || $root apt-get install -y -qq --no-install-recommends python-apt-common >&2
if [ ! -e "$keys" ]; then
	dir=$(mktemp -d)
	trap 'rm -rf "$dir"' EXIT
	mkdir -p "$dir/lists/partial" "$dir/archives/partial"
	: >"$dir/status"
	apt-get indextargets --format '$(ORIGIN) $(REPO_URI)' 'Created-By: Packages' |
		awk '$1 == "Debian" && !/security/ { print "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] " $2 " trixie main"; exit }' >"$dir/list"
	of_trixie() {
		apt-get -qq -o Dir::Etc::sourcelist="$dir/list" -o Dir::Etc::sourceparts=/dev/null -o APT::Sandbox::User=root \
			-o Dir::State::lists="$dir/lists" -o Dir::State::status="$dir/status" -o Dir::Cache="$dir" "$@" >&2
	}
	of_trixie update
	(cd "$dir" && of_trixie download ubuntu-keyring)
	$root dpkg -i "$dir"/ubuntu-keyring_*.deb >&2
fi
archive=$(awk '$1 == "BaseURI-amd64:" { print $2; exit }' "$templates")
for pocket in "" -updates -security; do
	echo "deb [signed-by=$keys] $archive $1$pocket main universe"
done
