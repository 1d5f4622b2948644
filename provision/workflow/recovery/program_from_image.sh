# shellcheck shell=sh

# Copies etcd out of the image that its manifest names, to ./program, unless that exists.
image=$(cat /etc/kubernetes/manifests/etcd.yaml /etc/kubernetes/ha-install-restore/etcd.yaml 2>/dev/null | sed -n 's/^[ -]*image: //p' | head -n 1)
mounted=/run/ha-install-etcd-image
if [ ! -x program ] && [ -n "$image" ] && mkdir -p "$mounted"; then
	ctr -n k8s.io images unmount --rm "$mounted" >/dev/null 2>&1 || true # a killed run may have left it
	if ctr -n k8s.io images mount "$image" "$mounted" >/dev/null; then
		cp -- "$mounted/usr/local/bin/etcd" program.part && mv -f -- program.part program
		ctr -n k8s.io images unmount --rm "$mounted" >/dev/null
	fi
fi
