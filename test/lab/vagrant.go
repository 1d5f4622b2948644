package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

// vagrant runs Vagrant with its home in the cache, its state in the lab's directory, and update
// checks off.
func (l *Lab) vagrant(ctx context.Context, args ...string) ([]byte, error) {
	env := []string{
		"VAGRANT_CWD=" + l.source(),
		"VAGRANT_HOME=" + l.vagrantHome(),
		"VAGRANT_DOTFILE_PATH=" + filepath.Join(l.Dir, "vagrant"),
		"VAGRANT_CHECKPOINT_DISABLE=1",
		"VAGRANT_BOX_UPDATE_CHECK_DISABLE=1",
		"HA_INSTALL_LAB_DIR=" + l.Dir,
		fmt.Sprintf("HA_INSTALL_LAB_BOOT_SECONDS=%d", int(l.BootLimit.Seconds())),
	}
	if l.Provider == providerLXC {
		b, err := l.box(l.Distribution)
		if err != nil {
			return nil, err
		}
		env = append(env, "HA_INSTALL_LAB_BOX="+strings.TrimSuffix(b.name, l.Distribution), "HA_INSTALL_LAB_DISTRIBUTION="+l.Distribution)
	}
	out, err := run(ctx, env, nil, append([]string{"vagrant"}, args...)...)
	if failed := (*RunError)(nil); errors.As(err, &failed) { // include the provisioner's output
		failed.Stderr = lastLines(string(out), 20) + "\n" + failed.Stderr
	}
	return out, err
}

func (l *Lab) vagrantHome() string { return filepath.Join(l.Cache, "lab", "vagrant") }

// addBox makes the box known to Vagrant.
func (l *Lab) addBox(ctx context.Context, b box) error {
	if _, err := os.Stat(filepath.Join(l.vagrantHome(), "boxes", b.name, "0", "lxc", "metadata.json")); err == nil {
		return nil
	}
	if _, err := l.vagrant(ctx, "box", "add", "--force", "--provider", "lxc", "--name", b.name, b.file()); err != nil {
		return fmt.Errorf("lab: add the box to vagrant: %w", err)
	}
	return nil
}

// knownToVagrant reports whether Vagrant's state of this lab made the container.
func (l *Lab) knownToVagrant(h Host) bool {
	id, err := os.ReadFile(filepath.Join(l.Dir, "vagrant", "machines", h.Name, "lxc", "id"))
	return err == nil && strings.TrimSpace(string(id)) == h.Container()
}

// upMachines is Up with virtual machines, which need neither our box nor our
// bridge; Vagrant's provisioners lay each host's files over its root.
func (l *Lab) upMachines(ctx context.Context, log io.Writer, hosts []Host) error {
	if err := l.writeFiles(); err != nil {
		return err
	}
	fmt.Fprintf(log, "lab: vagrant up --provider=%s %s\n", l.Provider, strings.Join(names(hosts), " "))
	args := append([]string{"up", "--provider=" + l.Provider, "--provision"}, names(hosts)...)
	if _, err := l.vagrant(ctx, args...); err != nil {
		return fmt.Errorf("lab: vagrant up: %w", err)
	}
	if err := l.awaitLogins(ctx, hosts); err != nil {
		return err
	}
	return l.WriteInventory(l.Inventory(), InventoryOptions{})
}

// States returns every host's state, by name.
func (l *Lab) States(ctx context.Context) (map[string]State, error) {
	if l.Provider != providerLXC {
		out, err := l.vagrant(ctx, "status", "--machine-readable")
		if err != nil {
			return nil, fmt.Errorf("lab: vagrant status: %w", err)
		}
		return machineStates(string(out)), nil
	}
	states := map[string]State{}
	for _, h := range l.Hosts {
		state, err := l.State(ctx, h.Name)
		if err != nil {
			return nil, err
		}
		states[h.Name] = state
	}
	return states, nil
}

// machineStates reads what Vagrant says of virtual machines: "TIME,HOST,state,running".
func machineStates(status string) map[string]State {
	states := map[string]State{}
	for line := range strings.Lines(status) {
		fields := strings.Split(strings.TrimSpace(line), ",")
		if len(fields) != 4 || fields[2] != "state" {
			continue
		}
		switch fields[3] {
		case "running":
			states[fields[1]] = StateRunning
		case "not_created":
			states[fields[1]] = StateAbsent
		default: // shutoff, poweroff, saved, ...
			states[fields[1]] = StateStopped
		}
	}
	return states
}

// OnlyContainers returns an error if the hosts are virtual machines. Faults and Recreate act on
// containers, and would hit those of another lab.
func (l *Lab) OnlyContainers() error {
	if l.Provider == providerLXC {
		return nil
	}
	return fmt.Errorf("lab: this works on containers, and the provider is %s: up, down, status and ssh work there", l.Provider)
}

func (l *Lab) downMachines(ctx context.Context) error {
	if _, err := l.vagrant(ctx, "destroy", "--force"); err != nil {
		return fmt.Errorf("lab: vagrant destroy: %w", err)
	}
	return l.removeFiles()
}
