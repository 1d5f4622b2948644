#!/bin/sh
# The lab's hosts share this machine's kernel. Cilium's agent starts only on a host that keeps it
# from changing that kernel for everybody; see IsolateKernel in test/lab.
for setting in unprivileged_bpf_disabled timer_migration; do
	if ! grep -q " /host/proc/sys/kernel/$setting " /proc/self/mountinfo; then
		echo "this host of the lab does not hide kernel.$setting" >&2
		exit 1
	fi
done
# Only the root of all cgroups lacks this file. Programs there would see every socket of the machine.
if [ ! -e /run/cilium/cgroupv2/cgroup.events ]; then
	echo "this host of the lab has no cgroup of its own" >&2
	exit 1
fi
exec /usr/bin/cilium-agent "$@"
