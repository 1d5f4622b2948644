//go:build e2e

package main

import (
	"debug/macho"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
)

var askedPlatforms = flag.String("platforms", "", "OS/ARCH to test, separated by spaces; all if empty")

// machines are the names that rpm and QEMU have for Go's architectures.
var machines = map[string]string{"amd64": "x86_64", "arm64": "aarch64"}

func TestRelease(t *testing.T) {
	platforms, err := choosePlatforms(strings.Fields(*askedPlatforms))
	if err != nil {
		t.Fatal(err)
	}
	first, second := clone(t), clone(t)
	sh(t, first, `go run ./test/tool/release "$@"`, platforms...)
	sh(t, second, `umask 077; TZ=Asia/Tokyo go run ./test/tool/release "$@"`, platforms...)
	out, commit := filepath.Join(first, outputDir), sh(t, first, "git rev-parse HEAD")
	sh(t, out, `diff -r . "$1"`, filepath.Join(second, outputDir))
	t.Log(sh(t, out, "ls -sh"))
	verified := sh(t, out, "LC_ALL=C sha256sum --strict -c SHA256SUMS")
	for _, platform := range platforms {
		system, arch, _ := strings.Cut(platform, "/")
		base := baseName(tag, platform)
		for _, format := range map[string][]string{"linux": {"tar.gz", "deb", "rpm"}, "darwin": {"tar.gz"}}[system] {
			t.Run(platform+"/"+format, func(t *testing.T) {
				contains(t, verified, base+"."+format+": OK", base+".cdx.json: OK")
				root := install(t, format, filepath.Join(out, base+"."+format), arch)
				sh(t, root, `cmp usr/share/doc/ha-install/LICENSE "$1/LICENSE"`, first)
				contains(t, sh(t, out, `cat "$1.cdx.json"`, base),
					sh(t, root, "sha256sum usr/bin/ha-install")[:64], "pkg:golang/k8s.io/kubernetes@v1.", "pkg:golang/stdlib@1.")
				checkPages(t, root)
				checkMastersPrograms(t, root+"/usr/bin/ha-install")
				if system == "darwin" {
					checkMachO(t, root+"/usr/bin/ha-install", arch)
					return
				}
				putOnPath(t, root, arch)
				printed := sh(t, root, "ha-install version")
				checkVersion(t, printed)
				contains(t, printed, "commit: "+commit, "platform: "+platform)
				checkCompletions(t, root, format)
			})
		}
	}
}

// install installs a file in a new root, which has no Go and no C library.
func install(t *testing.T, format, file, arch string) string {
	root := t.TempDir()
	switch format {
	case "tar.gz":
		sh(t, root, `mkdir usr; tar -xzf "$1" -C usr --strip-components=1`, file)
	case "deb": // dpkg.cfg may exclude man pages, as in container images
		contains(t, sh(t, root, `mkdir -p var/lib/dpkg
			dpkg --root="$PWD" --log=/dev/null --force-architecture --path-include='*' -i "$1" 2>&1
			dpkg-query --root="$PWD" -W -f '${Version} ${Architecture} ${Status}'`, file), "1.999.0~rc.1-1 "+arch+" install ok installed")
	case "rpm":
		contains(t, sh(t, root, `rpm --root "$PWD" --ignorearch -i "$1" 2>&1
			rpm --root "$PWD" -V ha-install
			rpm --root "$PWD" -q ha-install`, file), "ha-install-1.999.0~rc.1-1."+machines[arch])
	}
	return root
}

// putOnPath makes the command ha-install run the installed program inside its root.
func putOnPath(t *testing.T, root, arch string) {
	dir, emulator := t.TempDir(), ""
	if arch != runtime.GOARCH {
		emulator = "/qemu-" + machines[arch] + "-static"
		sh(t, root, `cp "/usr/bin$1" .`, emulator)
	}
	script := fmt.Appendf(nil, "#!/bin/sh\nexec chroot %q %s /usr/bin/ha-install \"$@\"\n", root, emulator)
	if err := os.WriteFile(dir+"/ha-install", script, 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	t.Setenv("HOME", dir) // the shells write there
}

func checkCompletions(t *testing.T, root, format string) {
	share := root + "/usr/share"
	contains(t, sh(t, share, `set +e; . /usr/share/bash-completion/bash_completion; . bash-completion/completions/ha-install
		COMP_WORDS=(ha-install upg) COMP_CWORD=1 COMP_LINE="ha-install upg" COMP_POINT=14
		__start_ha-install 2>/dev/null; echo "${COMPREPLY[@]}"`), "upgrade")
	contains(t, sh(t, share, `fish -N -c 'source fish/vendor_completions.d/ha-install.fish; complete -C "ha-install upg"'`), "upgrade")
	functions := share + "/zsh/site-functions"
	if format == "deb" {
		functions = share + "/zsh/vendor-completions"
	}
	// zsh completes only in a terminal, so print what the script hands to _describe.
	contains(t, sh(t, functions, `zsh -fc 'fpath=($PWD $fpath); autoload compinit; compinit -uD
		_describe() { print $completions }; words=(ha-install upg) CURRENT=2; $_comps[ha-install]'`), "upgrade")
}

func checkPages(t *testing.T, root string) {
	const man = `MANWIDTH=2000 LC_ALL=C man -M "$PWD/usr/share/man" "$1"` // wide, so that no name is split
	contains(t, sh(t, root, man, "ha-install"), "SYNOPSIS", "ha-install-upgrade(1)", tag)
	contains(t, sh(t, root, man, "ha-install-backup-create"), "ha-install backup create INVENTORY", "--help")
}

func checkMachO(t *testing.T, file, arch string) {
	f, err := macho.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if cpu := map[string]macho.Cpu{"amd64": macho.CpuAmd64, "arm64": macho.CpuArm64}[arch]; f.Cpu != cpu || f.Type != macho.TypeExec {
		t.Errorf("got %s for %s, want an executable for %s", f.Type, f.Cpu, cpu)
	}
	// macOS has no fully static programs.
	for _, load := range f.Loads {
		if lib, ok := load.(*macho.Dylib); ok && !strings.HasPrefix(lib.Name, "/usr/lib/") && !strings.HasPrefix(lib.Name, "/System/") {
			t.Errorf("%s is not part of macOS", lib.Name)
		}
	}
	const codeSignature = 0x1d // LC_CODE_SIGNATURE
	if arch == "arm64" && !slices.ContainsFunc(f.Loads, func(l macho.Load) bool { return f.ByteOrder.Uint32(l.Raw()) == codeSignature }) {
		t.Error("no ad hoc signature, which macOS requires on arm64")
	}
}

func TestPackageManagersSortOurVersions(t *testing.T) {
	for i, newer := range ascending[1:] {
		sh(t, ".", `dpkg --validate-version "$2"; dpkg --compare-versions "$1" lt "$2"
			test "$(rpm --eval "%{lua:print(rpm.vercmp('$1', '$2'))}")" = -1`, ascending[i][1], newer[1])
	}
}
