# shellcheck shell=sh
# Has the plugin portmap write the rules of a running sandbox again. The plugin's configuration is the input.
# Arguments: id and netns of the sandbox, and result, which is the file that containerd keeps while it has a network.
set -eu
CNI_CONTAINERID=$1 CNI_NETNS=$2 CNI_IFNAME=eth0 CNI_PATH=/opt/cni/bin
export CNI_CONTAINERID CNI_NETNS CNI_IFNAME CNI_PATH
result=$3
configuration=$(cat)

portmap() { printf '%s' "$configuration" | CNI_COMMAND=$1 "$CNI_PATH/portmap" >&2; } # a plugin prints its errors like its result

portmap ADD
# The rules of a pod that has ended meanwhile would take the port from its successor.
sleep 1
[ -e "$result" ] || portmap DEL
