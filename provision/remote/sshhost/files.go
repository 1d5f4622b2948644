package sshhost

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/pkg/sftp"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

// The scripts are constant; what varies is given to them as arguments.
var (
	//go:embed scripts/stat.sh
	statBody   string
	statScript = host.SumFunctions + statBody
	//go:embed scripts/read.sh
	readScript string
	//go:embed scripts/aside.sh
	asideScript string
)

// script returns the argv that runs a constant script with arguments. It strips comments,
// because sudo logs every command line on the host.
func script(text, name string, args ...string) []string {
	var code []string
	for _, line := range strings.Split(text, "\n") {
		if t := strings.TrimSpace(line); t != "" && t[0] != '#' {
			code = append(code, line)
		}
	}
	return append([]string{"sh", "-c", strings.Join(code, "\n"), name}, args...)
}

// maxArguments keeps a command line below Linux's limit of 128 KiB per argument. The login
// shell receives the whole line as one argument.
const maxArguments = 64 << 10

// ReadFile returns a file's bytes, read as root; a missing file is fs.ErrNotExist. The
// first few reads use an open shell. Later ones use SFTP, which costs a login and sudo
// once, but no process per file. From far away all use a shell, which takes one round trip, not three.
func (h *SSH) ReadFile(ctx context.Context, name string) ([]byte, error) {
	seen := h.picture(ctx)
	if found, unknown := seen.stat(name); len(found)+len(unknown) == 0 {
		return nil, h.fileError("read", name, &host.RunError{Code: exitMissing})
	}
	if content, known := seen.answer(h.question("read", name)); known {
		return content, nil
	}
	content, err := phase.AskOnce(ctx, h.question("read", name), func() ([]byte, error) { return h.readFile(ctx, name) })
	return bytes.Clone(content), err
}

func (h *SSH) readFile(ctx context.Context, name string) ([]byte, error) {
	if h.facts.SFTPServer == "" || h.readsByShell(ctx) {
		return h.readByCommand(ctx, name)
	}
	began := time.Now()
	var out []byte
	err := h.idempotent(ctx, func(l *link) (err error) {
		out, err = h.get(ctx, l, name)
		if errors.Is(err, sftp.ErrSSHFxConnectionLost) && !lost(l, err) { // only sftp-server has exited
			out, err = h.get(ctx, l, name)
		}
		return err
	})
	h.tracedGet(ctx, name, began, int64(len(out)), err)
	if errors.As(err, new(*sftp.StatusError)) {
		return h.readByCommand(ctx, name)
	}
	if err != nil {
		return nil, h.named([]string{"read", name}, err)
	}
	return out, nil
}

// fewReads is how many reads through a shell are cheaper than starting an SFTP server.
const fewReads = 16

func (h *SSH) readsByShell(ctx context.Context) bool {
	far := timing.LinkOf(ctx).Far()
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.cur != nil && !h.cur.noShells.Load() && (far || h.reads.Add(1) <= fewReads)
}

// readByCommand reads a file without SFTP. It reports why a read fails, where SFTP says
// only "failure", and lets preflight inspect hosts that lack sftp-server.
func (h *SSH) readByCommand(ctx context.Context, name string) ([]byte, error) {
	out, err := h.query(ctx, execution{argv: script(readScript, "read", name), quick: true})
	if err != nil {
		return nil, h.fileError("read", name, err)
	}
	return out, nil
}

const exitMissing = 44

// fileError names the action and the file in an error, instead of the script.
func (h *SSH) fileError(verb, name string, err error) error {
	run, ok := errors.AsType[*host.RunError](err)
	if !ok {
		return err
	}
	if run.Code == exitMissing {
		return fmt.Errorf("%s: %w", h.cfg.Name, &fs.PathError{Op: verb, Path: name, Err: fs.ErrNotExist})
	}
	brief := *run
	brief.Argv = []string{verb, name}
	return &brief
}

// Stat describes the paths in one round trip (more for thousands); a missing path has no
// entry. It follows symbolic links, except dangling ones. Sum is filled for regular files
// only.
func (h *SSH) Stat(ctx context.Context, paths ...string) (map[string]host.FileInfo, error) {
	found, unknown := h.picture(ctx).stat(paths...)
	more, err := phase.AskOnce(ctx, h.question("stat", unknown...), func() (map[string]host.FileInfo, error) { return h.stat(ctx, unknown) })
	if err != nil {
		return nil, err
	}
	maps.Copy(found, more)
	return found, nil
}

func (h *SSH) sumsEnv() map[string]string {
	env := map[string]string{host.SumsVariable: h.sumsDir}
	if h.fence.Load() != nil { // a verb that takes no lock leaves nothing on a host
		env["KEEP_SUMS"] = "yes"
	}
	return env
}

func (h *SSH) stat(ctx context.Context, paths []string) (map[string]host.FileInfo, error) {
	found := map[string]host.FileInfo{}
	for len(paths) > 0 {
		n := chunk(paths)
		if err := h.statSome(ctx, statScript, "", paths[:n], found); err != nil {
			return nil, err
		}
		paths = paths[n:]
	}
	return found, nil
}

// chunk is how many of the arguments fit into one command line.
func chunk(args []string) int {
	size := 0
	for i, a := range args {
		if size += len(a) + 3; size > maxArguments && i > 0 {
			return i
		}
	}
	return len(args)
}

// statSome describes one batch of paths. how is the fence mode, if the script also changes
// the host.
func (h *SSH) statSome(ctx context.Context, text, how string, paths []string, found map[string]host.FileInfo) error {
	var out []byte
	errs := &tail{max: maxArguments * 4}
	x := execution{argv: script(text, "stat", paths...), stderr: errs, fenced: how}
	if how == "" { // an upload is judged by the bytes themselves
		x.env = h.sumsEnv()
	}
	err := h.idempotent(ctx, func(l *link) (err error) {
		*errs = tail{max: errs.max}
		out, err = h.exec(ctx, l, x)
		return err
	})
	if err == nil {
		err = onlyMissing(errs.String())
	}
	if err == nil {
		err = parseStat(out, found, strings.Contains(errs.String(), "sha256sum: "))
	}
	if err != nil {
		return h.named([]string{"stat", paths[0]}, h.fileError("stat", paths[0], err))
	}
	return nil
}

// onlyMissing returns any error of stat or sha256sum other than a missing path: an I/O
// error must not look like a missing file. It ignores output of sudo and the login shell.
func onlyMissing(stderr string) error {
	for _, line := range strings.Split(strings.TrimSpace(stderr), "\n") {
		if !strings.HasPrefix(line, "stat: ") && !strings.HasPrefix(line, "sha256sum: ") {
			continue
		}
		said, _, _ := strings.Cut(line, " (os error ") // Ubuntu's coreutils, since 25.10, add the number
		if !strings.HasSuffix(said, ": No such file or directory") && !strings.HasSuffix(said, ": Not a directory") {
			return errors.New(line)
		}
	}
	return nil
}

// parseStat adds the script's output to found. With vanished, a regular file without a
// checksum counts as deleted between stat and sha256sum.
func parseStat(out []byte, found map[string]host.FileInfo, vanished bool) error {
	sums := false
	for _, record := range bytes.Split(out, []byte{0}) {
		switch r := string(record); {
		case r == "":
		case r == "--":
			sums = true
		case sums && len(r) > 66 && (r[64:66] == "  " || r[64:66] == " *"):
			if info, ok := found[r[66:]]; ok && isHex(r[:64]) {
				info.Sum = r[:64]
				found[r[66:]] = info
			}
		default:
			name, info, err := parseStatRecord(r)
			if err != nil {
				return err
			}
			found[name] = info
		}
	}
	for name, info := range found {
		switch {
		case !info.Mode.IsRegular() || info.Sum != "":
		case vanished:
			delete(found, name)
		default:
			return fmt.Errorf("stat: no checksum for %s", name)
		}
	}
	return nil
}

func isHex(s string) bool { return strings.Trim(s, "0123456789abcdef") == "" }

func parseStatRecord(r string) (string, host.FileInfo, error) {
	f := strings.SplitN(r, " ", 4)
	if len(f) != 4 {
		return "", host.FileInfo{}, fmt.Errorf("stat: cannot understand %.80q", r)
	}
	mode, err1 := strconv.ParseUint(f[0], 16, 32)
	size, err2 := strconv.ParseInt(f[1], 10, 64)
	mtime, err3 := strconv.ParseInt(f[2], 10, 64)
	if err := errors.Join(err1, err2, err3); err != nil {
		return "", host.FileInfo{}, fmt.Errorf("stat: cannot understand %.80q: %w", r, err)
	}
	return f[3], host.FileInfo{Mode: fileMode(uint32(mode)), Size: size, MTime: time.Unix(mtime, 0).UTC()}, nil
}

// fileMode translates Linux's st_mode.
func fileMode(m uint32) fs.FileMode {
	mode := fs.FileMode(m & 0o777)
	switch m & 0xf000 {
	case 0x4000:
		mode |= fs.ModeDir
	case 0xa000:
		mode |= fs.ModeSymlink
	case 0x1000:
		mode |= fs.ModeNamedPipe
	case 0xc000:
		mode |= fs.ModeSocket
	case 0x6000:
		mode |= fs.ModeDevice
	case 0x2000:
		mode |= fs.ModeDevice | fs.ModeCharDevice
	}
	if m&0o4000 != 0 {
		mode |= fs.ModeSetuid
	}
	if m&0o2000 != 0 {
		mode |= fs.ModeSetgid
	}
	if m&0o1000 != 0 {
		mode |= fs.ModeSticky
	}
	return mode
}

// unixMode is the inverse of fileMode, for the permission bits.
func unixMode(m fs.FileMode) uint32 {
	u := uint32(m.Perm())
	if m&fs.ModeSetuid != 0 {
		u |= 0o4000
	}
	if m&fs.ModeSetgid != 0 {
		u |= 0o2000
	}
	if m&fs.ModeSticky != 0 {
		u |= 0o1000
	}
	return u
}

// MoveAside renames path to "<path>.ha-install-<UTC time>" and returns the new
// name; a missing path is no error and returns "".
func (h *SSH) MoveAside(ctx context.Context, name string) (string, error) {
	name = path.Clean(name)
	to := name + ".ha-install-" + time.Now().UTC().Format("20060102T150405.000000000Z")
	argv := script(asideScript, "aside", name, to)
	var out []byte
	err := h.idempotent(ctx, func(l *link) (err error) { // safe to repeat: the script sees that it is done
		out, err = h.exec(ctx, l, execution{argv: argv, fenced: fencedWork})
		return err
	})
	if err != nil {
		return "", h.fileError("move aside", name, h.named(argv, err))
	}
	if strings.TrimSpace(string(out)) != "moved" {
		return "", nil
	}
	return to, nil
}
