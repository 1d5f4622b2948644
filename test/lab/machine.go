package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Machine is a host with a kernel of its own, which QEMU emulates on the containers' bridge. It is
// many times slower than a container. Of the lab's methods, Exec, Send, AwaitLogin, State and PowerOn work for it.
type Machine struct {
	Host
	SELinux bool `json:"selinux"` // enforcing, under Debian's policy
	ARM64   bool `json:"arm64"`   // instead of amd64, and from a plainer disk
	nested  bool // it holds a lab of its own, and is not on the bridge
}

// MachineBootLimit is how long a machine may take from its start to a login.
const MachineBootLimit = 5 * time.Minute

// tapPrefix begins the name of a machine's port on the bridge. The port vanishes with its emulator.
const tapPrefix = "ha-tap-"

func (l *Lab) machine(name string) (Machine, bool) {
	i := slices.IndexFunc(l.Machines, func(m Machine) bool { return m.Name == name })
	if i < 0 {
		return Machine{}, false
	}
	return l.Machines[i], true
}

func (l *Lab) machineDir(name string) string { return filepath.Join(l.Dir, "machines", name) }

// Console returns the last lines of a machine's console.
func (l *Lab) Console(name string, lines int) string {
	text, err := os.ReadFile(filepath.Join(l.machineDir(name), "console"))
	if err != nil {
		return err.Error()
	}
	return lastLines(string(text), lines)
}

// StartMachine switches a bare machine on, in a lab that is up. It runs until stop is called or this
// process ends, and then loses what it has written. Follow it with AwaitLogin.
func (l *Lab) StartMachine(ctx context.Context, log io.Writer, name string) (stop func(), err error) {
	m, found := l.machine(name)
	if !found {
		return nil, fmt.Errorf("lab: no machine %q in hosts.yaml", name)
	}
	disk, err := l.ensureDisk(ctx, log, m)
	if err != nil {
		return nil, fmt.Errorf("lab: build the machines' disk: %w", err)
	}
	dir := l.machineDir(name)
	if err := errors.Join(os.MkdirAll(dir, 0o755), l.writeIdentity(ctx, m, filepath.Join(dir, "identity.tar"))); err != nil {
		return nil, fmt.Errorf("lab: files of %s: %w", name, err)
	}
	argv, err := m.emulatorCommand(disk, dir)
	if err != nil {
		return nil, err
	}
	if m.Role == "control-plane" { // its leases last seconds, and a worker's almost a minute
		argv = append([]string{"nice", "-n", "-5"}, argv...)
	}
	emulator := exec.Command(argv[0], argv[1:]...)
	emulator.Env = append(os.Environ(), "TMPDIR="+dir) // for what the machine writes
	emulator.Stderr = log
	if stop, err = startBound(emulator); err != nil {
		return nil, fmt.Errorf("lab: start %s: %w; test/deps.sh machines installs the emulator", name, err)
	}
	if err := l.plugIn(ctx, m); err != nil {
		stop()
		return nil, err
	}
	return stop, nil
}

// hardwareAddress is made of the host's IP address, as the Vagrantfile does it.
func (h Host) hardwareAddress(first byte) (net.HardwareAddr, error) {
	address, err := netip.ParseAddr(h.Address)
	return append(net.HardwareAddr{first, 0}, address.AsSlice()...), err
}

// virtualizes matches processors that run guests in hardware. A KVM without them needs special guest kernels.
var virtualizes = regexp.MustCompile(`(?m)^flags\s*:.*\b(vmx|svm)\b`)

func (m Machine) emulatorCommand(disk, dir string) ([]string, error) {
	mac, err := m.hardwareAddress(0x02)
	if err != nil {
		return nil, fmt.Errorf("lab: hosts.yaml: %s: %w", m.Name, err)
	}
	return append(m.board(disk, filepath.Join(dir, "identity.tar")),
		"-serial", "file:"+filepath.Join(dir, "console"),
		"-no-shutdown", "-qmp", "unix:"+filepath.Join(dir, monitorSocket)+",server=on,wait=off",
		"-uuid", fmt.Sprintf("00000000-0000-4000-8000-%x", []byte(mac)),
		"-netdev", "tap,id=lab,script=no,downscript=no,ifname="+tapPrefix+m.Name,
		"-device", "virtio-net-pci,netdev=lab,romfile=,mac="+mac.String(),
	), nil
}

// board is the emulator's command for a machine without a console or a network. The archive is its second disk.
func (m Machine) board(disk, archive string) []string {
	board, kernel := []string{"qemu-system-x86_64", "-machine", "q35", "-cpu", "qemu64"}, "root=/dev/vda1 ro console=ttyS0"
	if processors, _ := os.ReadFile("/proc/cpuinfo"); virtualizes.Match(processors) {
		board = append(board, "-accel", "kvm")
	}
	if m.ARM64 { // later processors sign their pointers, which is slow to emulate
		board = []string{"qemu-system-aarch64", "-machine", "virt", "-cpu", "cortex-a53"}
		kernel = "root=/dev/vda ro console=ttyAMA0"
	}
	if m.nested {
		kernel = "root=/dev/vda ro console=ttyS0"
	}
	kernel += " quiet mitigations=off" // an emulator does not speculate, and the guards slow it down
	kernel += " no_timer_check"        // on a busy machine the first ticks come late, and the kernel panics
	kernel += " tsc=reliable"          // else every look at the clock is a system call and an emulated device
	kernel += " norandmaps"            // a program at the same addresses need not be translated again
	if m.SELinux {
		kernel += " security=selinux"
	}
	return append(board, "-nodefaults", "-display", "none",
		"-accel", "tcg", // QEMU takes the first that works
		"-smp", "2", "-m", strconv.Itoa(m.Memory),
		"-kernel", filepath.Join(disk, "vmlinuz"), "-initrd", filepath.Join(disk, "initrd.img"), "-append", kernel,
		"-drive", "if=virtio,format=raw,snapshot=on,file="+filepath.Join(disk, "disk.raw"),
		"-drive", "if=virtio,format=raw,readonly=on,file="+archive,
		"-device", "virtio-rng-pci",
	)
}

// startBound starts a process that cannot outlive this one.
func startBound(cmd *exec.Cmd) (stop func(), err error) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	started, ended := make(chan error), make(chan struct{})
	go func() {
		defer close(ended)
		runtime.LockOSThread() // the signal is sent when the starting thread ends
		started <- cmd.Start()
		_ = cmd.Wait() // it is killed, or has said what is wrong
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	return func() {
		_ = cmd.Process.Kill() // it may have ended
		<-ended
	}, nil
}

// plugIn adds the emulator's port to the bridge. The port gets a high hardware address, because the
// bridge takes the lowest one as its own.
func (l *Lab) plugIn(ctx context.Context, m Machine) error {
	mac, err := m.hardwareAddress(0xfe)
	if err != nil {
		return err
	}
	return Await(ctx, "the emulator of "+m.Name, time.Minute, func(ctx context.Context) error {
		_, err := Run(ctx, "ip", "link", "set", tapPrefix+m.Name, "address", mac.String(), "master", l.Bridge, "up")
		return err
	})
}

// overSSH runs a command as root on a machine.
func (l *Lab) overSSH(ctx context.Context, m Machine, stdin io.Reader, argv []string) ([]byte, error) {
	command := "sudo -n"
	for _, word := range argv {
		command += " '" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	out, err := run(ctx, nil, stdin, "ssh", "-F", "/dev/null", "-i", l.Key(), "-o", "BatchMode=yes", "-o", "UserKnownHostsFile="+l.KnownHosts(),
		"-o", "KexAlgorithms=curve25519-sha256", // the default takes seconds under emulation
		"vagrant@"+m.Address, command)
	if err != nil {
		return out, fmt.Errorf("%s: %w", m.Name, err)
	}
	return out, nil
}

// containerRuntime is what the standard inventory sets for all nodes.
const containerRuntime = `version = 3
[plugins.'io.containerd.cri.v1.runtime']
restrict_oom_score_adj = true
[plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runc.options]
SystemdCgroup = %t
`

// BesideMachines prepares a bare container to be a node in one cluster with machines. Their
// inventory cannot hold its settings for containerd, which would apply to the machines too.
func (l *Lab) BesideMachines(ctx context.Context, host string) error {
	return l.Send(ctx, host, "/etc/containerd/conf.d/lab.toml", strings.NewReader(fmt.Sprintf(containerRuntime, !cgroupV1())))
}
