package controlplane

import (
	"context"
	"path"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/shell"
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

var swapFilesScript = shell.Script(scripts, "controlplane/swap_files.sh", shell.Values{
	"API_SERVER_EXIT_POLLS": timing.Polls(timing.APIServerExit),
	"STOP_COMPONENTS":       StopComponentsScript,
	"RESTART_OWED_FILE":     layout.RestartOwedFile,
})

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
	argv := []string{"sh", "-c", swapFilesScript, "sh", string(how), ih.Name, layout.EtcdArgument(ih), layout.APIArgument(ih)}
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
