# Makes an apt repository like one of pkgs.k8s.io. Arguments: a directory of programs, their version, the repository.
set -eu
mkdir -p "$3"
cd "$3"
for name in kubeadm kubelet kubectl; do
	tree=$1/$name.tree
	mkdir -p "$tree/DEBIAN" "$tree/usr/bin"
	mv "$1/$name" "$tree/usr/bin/"
	printf 'Package: %s\nVersion: %s-1.1\nArchitecture: amd64\nMaintainer: lab\nDescription: %s\n' "$name" "$2" "$name" >"$tree/DEBIAN/control"
	units=$tree/lib/systemd/system
	case $name in
	kubelet)
		mkdir -p "$units"
		printf '[Service]\nExecStart=/usr/bin/kubelet\nRestart=always\nRestartSec=10\n[Install]\nWantedBy=multi-user.target\n' >"$units/kubelet.service"
		;;
	kubeadm)
		mkdir -p "$units/kubelet.service.d"
		cat >"$units/kubelet.service.d/10-kubeadm.conf" <<-'END'
			[Service]
			Environment="KUBELET_KUBECONFIG_ARGS=--bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf --kubeconfig=/etc/kubernetes/kubelet.conf"
			Environment="KUBELET_CONFIG_ARGS=--config=/var/lib/kubelet/config.yaml"
			EnvironmentFile=-/var/lib/kubelet/kubeadm-flags.env
			EnvironmentFile=-/etc/default/kubelet
			ExecStart=
			ExecStart=/usr/bin/kubelet $KUBELET_KUBECONFIG_ARGS $KUBELET_CONFIG_ARGS $KUBELET_KUBEADM_ARGS $KUBELET_EXTRA_ARGS
		END
		;;
	esac
	dpkg-deb --root-owner-group -Znone --build "$tree" "$name.deb" >/dev/null
	printf '%s\nFilename: ./%s.deb\nSize: %s\nSHA256: %s\n\n' "$(cat "$tree/DEBIAN/control")" "$name" "$(stat -c %s "$name.deb")" "$(sha256sum <"$name.deb" | cut -c 1-64)" >>Packages
done
