# shellcheck shell=sh
# Defines the shell function follow FILE..., which points the sources of
# pkgs.k8s.io and its mirrors at the repository of $version. Each minor has its own.
# shellcheck disable=SC2154 # the including script sets the version

follow() {
	for file; do
		grep -qsE '/core:/stable:/v1\.[0-9]+/' "$file" || continue
		sed -E "s,/core:/stable:/v1\.[0-9]+/,/core:/stable:/v${version%.*}/," "$file" >"$file.ha-install.save"
		cmp -s "$file" "$file.ha-install.save" && rm -f "$file.ha-install.save" && continue
		cp -p "$file" "$file.ha-install.bak"
		chmod --reference="$file" "$file.ha-install.save"
		mv -f "$file.ha-install.save" "$file"
		echo "$file now names v${version%.*}"
	done
}
