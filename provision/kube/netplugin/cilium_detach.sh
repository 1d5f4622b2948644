# shellcheck shell=sh
# Ends the sandboxes that have the addresses in the arguments. The kubelet then starts those pods again
# in place, so that no pod or emptyDir is deleted. While a result exists, the next run repeats this.
set -eu
for address; do
	for result in /var/lib/cni/results/cilium-*-eth0 /var/lib/cni/results/portmap-*-eth0; do
		grep -qsF "\"address\":\"$address/" "$result" || continue
		sandbox=${result%-eth0}
		sandbox=${sandbox##*-}
		if ! ctr -n k8s.io tasks kill --signal SIGKILL "$sandbox"; then # a result may outlive its sandbox
			running=$(ctr -n k8s.io tasks list)
			if printf '%s\n' "$running" | grep -q "^$sandbox .*RUNNING"; then exit 1; fi
		fi
		rm -f "$result"
	done
done
