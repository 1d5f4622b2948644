package controlplane

import (
	"context"
	"path"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

// Restart says which processes SwapFiles restarts.
type Restart string

const (
	RestartNothing    Restart = "nothing"
	RestartKubelet    Restart = "kubelet"
	restartNow        Restart = "now"   // all components; the API server has no clients
	restartGracefully Restart = "leave" // all components, in a Turn
)

// RestartOf returns the Restart of everything that a node runs for the cluster. graceful is that of Turn.Change.
func RestartOf(ih inventory.Host, graceful bool) Restart {
	switch {
	case ih.Role != inventory.RoleControlPlane:
		return RestartKubelet
	case graceful:
		return restartGracefully
	}
	return restartNow
}

// SwapFilesScript renames staged files into place while their readers are stopped. The kubelet
// needs each of its *-current.pem to be a link, and keeps the older certificates beside it.
//
//	$1 a Restart   $2 the node's name
//	$3 $4 arguments that identify this host's etcd and API server   $5... the files
var SwapFilesScript = `set -eu
how=$1 node=$2 etcd=$3 api=$4 grace=0
shift 4
[ "$how" != leave ] || grace=` + timing.Polls(timing.APIServerExit) + `
case $how in
kubelet)
	trap 'systemctl start kubelet.service' EXIT
	systemctl stop kubelet.service
	;;
now | leave)
` + StopComponentsScript + `	;;
esac
for file; do
	staged=${file%/*}/.${file##*/}.ha-install
	case $file in *-current.pem)
		dated=${file%current.pem}$(date -u +%F-%H-%M-%S).pem
		mv -f -- "$staged" "$dated"
		ln -s -- "$dated" "$staged"
		;;
	esac
	mv -fT -- "$staged" "$file"
	sync -- "${file%/*}"
done
[ "$how" != nothing ] || exit 0
systemctl start kubelet.service
rm -f -- ` + layout.RestartOwedFile + `
`

// StagedPath is where a file waits for its swap. The dot hides a manifest from the kubelet.
func StagedPath(file string) string {
	return path.Join(path.Dir(file), "."+path.Base(file)+".ha-install")
}

// SwapFiles replaces files on a node in one detached step, and restarts their readers.
func SwapFiles(ctx context.Context, h host.Host, ih inventory.Host, files []host.File, how Restart) error {
	if err := stageFiles(ctx, h, files, how); err != nil {
		return err
	}
	return swapStaged(ctx, h, ih, files, how)
}

func stageFiles(ctx context.Context, h host.Host, files []host.File, how Restart) error {
	var staged []host.File
	for _, f := range files {
		f.Path = StagedPath(f.Path)
		staged = append(staged, f)
	}
	if how != RestartNothing {
		staged = append(staged, host.File{Path: layout.RestartOwedFile, Mode: 0o600, Content: []byte("files were replaced\n")})
	}
	_, err := host.UploadAll(ctx, h, staged)
	return err
}

func swapStaged(ctx context.Context, h host.Host, ih inventory.Host, files []host.File, how Restart) error {
	argv := []string{"sh", "-c", SwapFilesScript, "sh", string(how), ih.Name, layout.EtcdArgument(ih), layout.APIArgument(ih)}
	for _, f := range files {
		argv = append(argv, f.Path)
	}
	return StartKubeletAfterFailure(ctx, h, kubehost.RunStep(ctx, h, "swap-files", nil, argv...))
}

// RestartOwed reports whether a swap was interrupted. Its files may all be in place, with a
// kubelet that nothing restarts.
func RestartOwed(ctx context.Context, h host.Reader) (bool, error) {
	return system.Exists(ctx, h, layout.RestartOwedFile)
}
