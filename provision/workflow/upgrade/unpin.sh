# shellcheck shell=sh
# Defines the shell function unpin CONFIGURATION MODE, for a stopped
# kubelet. Mode "all" moves all checkpoints aside; "others" moves those whose policy
# differs from the configuration's.
# shellcheck disable=SC2015 # the file is moved unless both conditions hold

unpin() {
	for of in cpu:none memory:None; do
		manager=${of%:*}
		noted=/var/lib/kubelet/${manager}_manager_state
		[ -e "$noted" ] || continue
		policy=$(sed -n "s/^${manager}ManagerPolicy: *//p" "$1")
		[ "$2" = others ] && grep -q "\"policyName\":\"${policy:-${of#*:}}\"" "$noted" || mv -f -- "$noted" "$noted.ha-install-old"
	done
}
