# shellcheck shell=sh
# Ends a host's pods, and powers it off. It follows the functions of inhibitors.sh.
# Arguments: the seconds to wait for inhibitors, and those that the pods get.
__INHIBITORS__
patience=$1 grace=$2
await_inhibitors "$patience"

# A kubelet that hears of the shutdown gives each pod the phase Failed, and no failed pod starts again.
# containerd would record a Job's clean exit on SIGTERM as its success. So neither may see the pods end.
# A balancer has none of these units.
systemctl stop kubelet.service
systemctl stop containerd.service
timeout "$grace" systemctl stop kubepods.slice

# The power may be about to fail, so an inhibitor that is left gives way: the target does not ask logind.
systemctl poweroff || systemctl start --no-block --job-mode=replace-irreversibly poweroff.target
