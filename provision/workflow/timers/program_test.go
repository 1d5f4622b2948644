package timers

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// build describes a stand-in for ha-install.
type build struct {
	machine      elf.Machine
	loader, need string // of a dynamically linked one
	version      string // as Go records it
}

var (
	amd64, arm64 = build{machine: elf.EM_X86_64}, build{machine: elf.EM_AARCH64}
	withCgo      = build{machine: elf.EM_X86_64, loader: "/lib64/ld-linux-x86-64.so.2", need: "GLIBC_2.34"}
	forMac       = []byte("\xcf\xfa\xed\xfe, and the rest of a Mach-O file")
)

func encode(values ...any) []byte {
	var out bytes.Buffer
	for _, v := range values {
		_ = binary.Write(&out, binary.LittleEndian, v) // every value has a fixed size
	}
	return out.Bytes()
}

// bytes returns an ELF file with only the tables that say what it needs, and Go's build information.
func (b build) bytes() []byte {
	const fence = "0123456789abcdef" // Go strips that many bytes from each end
	modules := fence + "mod\texample.com/m\t" + b.version + "\t\n" + fence
	info := append([]byte("\xff Go buildinf:\x08\x02"), make([]byte, 16)...)
	info = append(append(append(info, 3), "go1"...), append([]byte{byte(len(modules))}, modules...)...)
	names := "\x00.go.buildinfo\x00libc.so.6\x00" + b.need + "\x00"
	needs := encode(uint16(1), uint16(1), uint32(15), uint32(16), uint32(0), uint32(0), uint16(0), uint16(2), uint32(25), uint32(0))

	const start = 64 + 2*56 // after the header and the table of segments
	var body []byte
	sections := []elf.Section64{{}}
	add := func(kind elf.SectionType, name uint32, data []byte) uint64 {
		at := uint64(start + len(body))
		sections = append(sections, elf.Section64{Name: name, Type: uint32(kind), Addr: at, Off: at, Size: uint64(len(data)), Link: 2})
		body = append(body, data...)
		return at
	}
	at := add(elf.SHT_PROGBITS, 1, info)
	segments := [2]elf.Prog64{{Type: uint32(elf.PT_LOAD), Off: at, Vaddr: at, Filesz: uint64(len(info)), Memsz: uint64(len(info))}}
	add(elf.SHT_STRTAB, 0, []byte(names))
	if b.loader != "" {
		add(elf.SHT_DYNSYM, 0, make([]byte, 2*elf.Sym64Size))
		add(elf.SHT_GNU_VERSYM, 0, make([]byte, 4))
		add(elf.SHT_GNU_VERNEED, 0, needs)
		segments[1] = elf.Prog64{Type: uint32(elf.PT_INTERP), Off: add(elf.SHT_PROGBITS, 0, []byte(b.loader+"\x00")), Filesz: uint64(len(b.loader) + 1)}
	}
	return encode(elf.Header64{
		Ident: [16]byte{0x7f, 'E', 'L', 'F', 2, 1, 1}, Type: uint16(elf.ET_EXEC), Machine: uint16(b.machine), Version: 1, Ehsize: 64,
		Phoff: 64, Phentsize: 56, Phnum: 2, Shoff: uint64(start + len(body)), Shentsize: 64, Shnum: uint16(len(sections)), Shstrndx: 2,
	}, segments, body, sections)
}

func (b build) of(version string) []byte {
	b.version = version
	return b.bytes()
}

type files = map[string][]byte

// installed writes files below a new directory. The program was started by the link /linked/ha-install, if start says so.
func installed(t *testing.T, start string, all files) string {
	root, err := filepath.EvalSymlinks(t.TempDir())
	for name, content := range all {
		err = errors.Join(err, os.MkdirAll(filepath.Dir(root+name), 0o755), os.WriteFile(root+name, content, 0o755))
	}
	if err := errors.Join(err, os.Mkdir(root+"/linked", 0o755), os.Symlink("../usr/bin/ha-install", root+"/linked/ha-install")); err != nil {
		t.Fatal(err)
	}
	before := ExecutablePath
	t.Cleanup(func() { ExecutablePath = before })
	ExecutablePath = func() (string, error) { return root + start, nil }
	t.Setenv(EnvPrograms, root+"/named")
	return root
}

func TestWhichBuildAMasterGets(t *testing.T) {
	const (
		own, link     = "/usr/bin/ha-install", "/linked/ha-install"
		beside, named = "/usr/bin/ha-install-linux-amd64", "/named/ha-install-linux-amd64"
		packaged      = "/usr/libexec/ha-install/ha-install-linux-amd64"
	)
	tooNew, ofAlpine := withCgo, withCgo
	tooNew.need, ofAlpine.loader = "GLIBC_2.38", "/lib/ld-musl-x86_64.so.1"
	for name, row := range map[string]struct {
		start       string
		has         files
		unsupported bool
		want, why   string
	}{
		"its own":                      {start: own, has: files{own: amd64.bytes(), packaged: amd64.bytes()}, want: own},
		"a package on arm64":           {start: own, has: files{own: arm64.bytes(), packaged: amd64.bytes()}, want: packaged},
		"Homebrew's link":              {start: link, has: files{own: forMac, packaged: amd64.bytes()}, want: packaged},
		"a link to make build's":       {start: link, has: files{own: forMac, beside: amd64.bytes()}, want: beside},
		"the variable comes first":     {start: own, has: files{own: forMac, named: amd64.bytes(), packaged: amd64.bytes()}, want: named},
		"past a wrong architecture":    {start: own, has: files{own: forMac, named: arm64.bytes(), packaged: amd64.bytes()}, want: packaged},
		"a build with cgo":             {start: own, has: files{own: withCgo.bytes()}, want: own},
		"a static one before that":     {start: own, has: files{own: withCgo.bytes(), beside: amd64.bytes()}, want: beside},
		"the same commit":              {start: own, has: files{own: arm64.of("v1.2.3"), beside: amd64.of("v1.2.3+dirty")}, want: beside},
		"not a Mac's":                  {start: own, has: files{own: forMac}, why: "not a Linux executable"},
		"not another architecture's":   {start: own, has: files{own: arm64.bytes()}, why: "not built for amd64"},
		"not an earlier release":       {start: own, has: files{own: arm64.of("v1.2.3"), beside: amd64.of("v1.2.2")}, why: "it is the release v1.2.2"},
		"not for a later glibc":        {start: own, has: files{own: tooNew.bytes()}, why: "may lack GLIBC_2.38 of libc.so.6"},
		"not for musl":                 {start: own, has: files{own: ofAlpine.bytes()}, why: "lack its loader"},
		"no cgo on an unknown release": {start: own, has: files{own: withCgo.bytes()}, unsupported: true, why: "C library is not known"},
	} {
		t.Run(name, func(t *testing.T) {
			root := installed(t, row.start, row.has)
			got, err := FindProgram("v1.2.3", "amd64", !row.unsupported)
			if strings.TrimPrefix(got, root) != row.want || (err == nil) != (row.why == "") || err != nil && !strings.Contains(err.Error(), row.why) {
				t.Errorf("got %q, %v; want %q, %q", got, err, row.want, row.why)
			}
		})
	}
}

func TestTheRefusalSaysHowToGetTheBuild(t *testing.T) {
	root := installed(t, "/my programs/ha-install", files{"/my programs/ha-install": forMac})
	t.Setenv(EnvPrograms, "")
	const env = "run: CGO_ENABLED=0 GOOS=linux GOARCH=arm64 "
	to := "'" + root + "/my programs/ha-install-linux-arm64'"
	for release, want := range map[string]string{
		"v1.2.3-rc.1":       env + "go run -exec cp github.com/ha-install/ha-install/cmd/ha-install@v1.2.3-rc.1 " + to + "\n",
		"v1.2.3-4-g6f389c4": env + "go build -ldflags=-s -o " + to + " ./cmd/ha-install ",
	} {
		if _, err := FindProgram(release, "arm64", true); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "schedule: off") {
			t.Errorf("want %q in: %v", want, err)
		}
	}
}
