# shellcheck shell=sh
# Removes the bridge cni0, which still has a former subnet of this Node, and ends the sandboxes of
# the pods on it. The kubelet then starts those pods again in place, with new addresses, so that no
# pod or emptyDir is deleted. The bridge goes last: while it exists, the next run repeats this.
set -eu
bridge=cni0
# host-local names a file after each address. Its first line is the ID of the sandbox.
leases=/var/lib/cni/networks/cbr0

[ -e "/sys/class/net/$bridge" ] || exit 0
sandboxes=$(grep -rhsoE '^[0-9a-f]{64}' "$leases" | sort -u)
for sandbox in $sandboxes; do
	ctr -n k8s.io tasks kill --signal SIGKILL "$sandbox" && continue
	# A lease may outlive its sandbox.
	running=$(ctr -n k8s.io tasks list)
	if printf '%s\n' "$running" | grep -q "^$sandbox .*RUNNING"; then exit 1; fi
done
ip link delete "$bridge"
