package spread

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/firewall"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// machine runs the real scripts here, below a root of its own and on a loopback port of its own.
type machine struct {
	host.Host
	name, root string
	ports      map[string]string // of all machines, by address
	lock       *os.File
	uploaded   atomic.Int64
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func machines(t *testing.T, n int) []*machine {
	var addresses []string
	for i := range n {
		addresses = append(addresses, fmt.Sprint("127.0.0.", i+1))
	}
	return machinesAt(t, addresses...)
}

func machinesAt(t *testing.T, addresses ...string) (all []*machine) {
	if _, err := exec.LookPath("systemd-socket-activate"); err != nil {
		t.Fatalf("%v; install systemd", err)
	}
	ports := map[string]string{}
	for _, address := range addresses {
		m := &machine{name: address, root: t.TempDir(), ports: ports}
		free := must(net.Listen("tcp", net.JoinHostPort(m.name, "0")))
		ports[m.name] = strconv.Itoa(free.Addr().(*net.TCPAddr).Port)
		err := errors.Join(free.Close(), os.MkdirAll(m.root+host.LockDir, 0o755), os.MkdirAll(m.root+filepath.Dir(bootRule), 0o755))
		m.lock = must(os.Create(m.root + lockFile))
		if err := errors.Join(err, syscall.Flock(int(m.lock.Fd()), syscall.LOCK_EX)); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = m.lock.Close(); m.wantClean(t) })
		all = append(all, m)
	}
	return all
}

func (m *machine) Name() string    { return m.name }
func (m *machine) member() Member  { return Member{Host: m, Address: m.name} }
func (m *machine) address() string { return net.JoinHostPort(m.name, m.ports[m.name]) }

func (m *machine) Run(ctx context.Context, c host.Command) ([]byte, error) {
	argv := slices.Clone(c.Argv)
	for i, arg := range argv {
		if strings.HasPrefix(arg, "/") {
			argv[i] = m.root + arg
		} else if arg == strconv.Itoa(firewall.SoftwarePort) {
			argv[i] = m.ports[argv[i-1]]
		}
	}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Stdin, cmd.Env = c.Stdin, []string{"ROOT=" + m.root, "PATH=" + must(filepath.Abs("testdata/shims")) + ":" + os.Getenv("PATH")}
	for name, dir := range c.Env {
		cmd.Env = append(cmd.Env, name+"="+m.root+dir)
	}
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = &host.RunError{Host: m.name, Argv: c.Argv, Code: exit.ExitCode(), Stderr: string(exit.Stderr)}
	}
	return out, err
}

func (m *machine) Upload(_ context.Context, f host.File) (bool, error) {
	m.uploaded.Add(f.Size)
	return true, errors.Join(os.MkdirAll(filepath.Dir(m.root+f.Path), 0o755), os.WriteFile(m.root+f.Path, must(io.ReadAll(must(f.Open()))), f.Mode))
}

// wantClean waits until the machine neither listens nor has files of a server.
func (m *machine) wantClean(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if err := phase.Wait(ctx, phase.Check{Name: "the server's end", Run: func(context.Context) error {
		for _, left := range []string{storeDir, bootRule, "/unit"} {
			if _, err := os.Stat(m.root + left); err == nil {
				return errors.New(left + " exists")
			}
		}
		if c, err := net.Dial("tcp", m.address()); err == nil {
			return errors.Join(errors.New("it listens"), c.Close())
		}
		return nil
	}}); err != nil {
		t.Error(m.name, err)
	}
}

func (m *machine) wantOnly(t *testing.T, f host.File) {
	t.Helper()
	got, _ := os.ReadFile(m.root + f.Path)
	if entries, _ := os.ReadDir(filepath.Dir(m.root + f.Path)); len(entries) != 1 || fmt.Sprintf("%x", sha256.Sum256(got)) != f.Sum {
		t.Errorf("%s has %v, and %d bytes in %s", m.name, entries, len(got), f.Path)
	} else if mode := must(entries[0].Info()).Mode(); mode != f.Mode {
		t.Errorf("%s: mode %s", m.name, mode)
	}
}

func program(path string, bytesLong int) host.File {
	content := bytes.Repeat([]byte(path), bytesLong)[:bytesLong]
	return host.File{Path: path, Mode: 0o755, Size: int64(bytesLong), Sum: fmt.Sprintf("%x", sha256.Sum256(content)),
		Open: func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(content)), nil }}
}

// upload gives all machines the files at once, and returns the notices.
func upload(t *testing.T, r *Run, to []*machine, files ...host.File) (told []string) {
	t.Helper()
	runner := phase.Runner{Events: func(e phase.Event) {
		if e.Kind == phase.Notice {
			told = append(told, e.Message)
		}
	}}
	if err := runner.Run(t.Context(), []phase.Stage{phase.InParallel(to, func(m *machine) phase.Phase {
		return phase.Phase{Name: "software", Host: m.name, Do: func(ctx context.Context) error {
			_, err := r.Upload(ctx, m.member(), files)
			return err
		}}
	})}); err != nil {
		t.Fatal(err)
	}
	return told
}

func uploaded(all []*machine) (bytes int64) {
	for _, m := range all {
		bytes += m.uploaded.Load()
	}
	return bytes
}

func TestEachFileIsUploadedOnce(t *testing.T) {
	all, files := machines(t, 5), []host.File{program("/bin/large", 8<<20+5), program("/opt/a b/small", 7)}
	var r Run
	if told := upload(t, &r, all, files...); told != nil || uploaded(all) != size(files) {
		t.Errorf("uploaded %d bytes of %d, and said %q", uploaded(all), size(files), told)
	}
	r.Close(t.Context())
	for _, m := range all {
		m.wantOnly(t, files[0])
		m.wantOnly(t, files[1])
		m.wantClean(t)
	}
}

func TestAHostRemembersTheSumOfWhatItFetched(t *testing.T) {
	all, f := machines(t, 2), program("/bin/a", 8<<20)
	var r Run
	defer r.Close(t.Context())
	upload(t, &r, all[:1], f)
	upload(t, &r, all[1:], f)
	records := must(filepath.Glob(all[1].root + host.SumsDir + "/*"))
	if len(records) != 1 || !bytes.HasPrefix(must(os.ReadFile(records[0])), []byte(f.Sum+" ")) {
		t.Errorf("its records are %q, want one with the sum %s", records, f.Sum)
	}
}

func TestAHostWithoutIPv4Sends(t *testing.T) {
	all, f := machinesAt(t, "::1", "127.0.0.2"), program("/bin/a", worthwhile)
	var r Run
	defer r.Close(t.Context())
	if told := append(upload(t, &r, all[:1], f), upload(t, &r, all[1:], f)...); told != nil || uploaded(all) != f.Size {
		t.Errorf("uploaded %d bytes of %d, and said %q", uploaded(all), f.Size, told)
	}
	all[1].wantOnly(t, f)
}

func TestSecretsAreUploadedToEachHost(t *testing.T) {
	all, secret, public := machines(t, 2), program("/etc/key", worthwhile), program("/bin/a", worthwhile)
	secret.Secret = true
	if upload(t, new(Run), all, secret, public); uploaded(all) != 2*secret.Size+public.Size {
		t.Errorf("uploaded %d bytes", uploaded(all))
	}
}

func TestABadSenderIsReplacedByTheOperator(t *testing.T) {
	f := program("/bin/a", worthwhile)
	for want, spoil := range map[string]func(path string) error{
		"wrong checksum":        func(path string) error { return os.WriteFile(path, make([]byte, f.Size), 0o755) },
		"closed the connection": func(path string) error { return os.Truncate(path, 9) },
		"is gone":               os.Remove,
	} {
		t.Run(want, func(t *testing.T) {
			all, r := machines(t, 3), new(Run)
			upload(t, r, all[:1], f)
			if err := spoil(all[0].root + f.Path); err != nil {
				t.Fatal(err)
			}
			if told := upload(t, r, all[1:], f); len(told) != 1 || !strings.Contains(told[0], want) || uploaded(all) != 2*f.Size {
				t.Errorf("uploaded %d bytes, and said %q", uploaded(all), told)
			}
			all[1].wantOnly(t, f)
			all[2].wantOnly(t, f)
		})
	}
}

func TestTheServerGivesOnlyOfferedFilesAndOnlyForTheKey(t *testing.T) {
	all, r, f := machines(t, 2), new(Run), program("/bin/a", worthwhile)
	upload(t, r, all[:1], f)
	upload(t, r, all[1:], f)
	key := r.peers[0].key
	for request, want := range map[string]int64{
		key + " " + f.Sum: int64(len("ok\n")) + f.Size,
		"wrong " + f.Sum:  0, f.Sum: 0, "": 0,
		key + " digest": 0, key + " *": 0, key + " " + all[0].root + f.Path: 0, key + " " + strings.Repeat("0", 64): 0,
	} {
		c := must(net.Dial("tcp", all[0].address()))
		must(fmt.Fprintln(c, request))
		if got, _ := io.Copy(io.Discard, c); got != want {
			t.Errorf("%q got %d bytes, want %d", request, got, want)
		}
		_ = c.Close()
	}
}

// A killed run calls nothing: only its lock is freed.
func TestServersAndArchivesEndWithTheLock(t *testing.T) {
	all, r, f := machines(t, 2), new(Run), program("/archive", worthwhile)
	f.Path = Stored(f.Sum)
	for _, m := range all {
		if stored, err := r.Store(t.Context(), m.member(), []host.File{f}, true); !stored || err != nil {
			t.Fatal(stored, err)
		}
		must(os.Stat(m.root + f.Path))
	}
	for _, m := range all {
		_ = m.lock.Close()
		m.wantClean(t)
	}
}

func TestAFetchThatOutlivesItsServerLeavesNoArchive(t *testing.T) {
	all, r, f := machines(t, 2), new(Run), program("/archive", worthwhile)
	f.Path = Stored(f.Sum)
	if stored, err := r.Store(t.Context(), all[0].member(), []host.File{f}, true); !stored || err != nil {
		t.Fatal(stored, err)
	}
	if upload(t, r, all[1:], f); uploaded(all) != f.Size {
		t.Errorf("uploaded %d bytes", uploaded(all))
	}
	all[1].wantClean(t)
}
