package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// AptSources is the file that gives a host reachable repositories. It lists their packages.
const AptSources = "/etc/apt/sources.list"

// install is dpkg on one package.
func (h *Host) install(argv []string, file string) error {
	if !slices.Equal(argv[:3], []string{"dpkg", "--install", "--force-confold"}) {
		return h.unknown(argv)
	}
	if h.DpkgLocked > 0 {
		h.DpkgLocked--
		return h.failure(argv, 2, "dpkg: error: dpkg frontend lock was locked by another process with pid 1")
	}
	deb, ok := h.Files[file]
	if !ok {
		return h.failure(argv, 2, "cannot access archive "+file)
	}
	name, found := strings.CutPrefix(string(deb.Content), "deb ")
	if !found {
		return h.failure(argv, 1, file+" is not a package")
	}
	name, version, _ := strings.Cut(name, " ")
	return h.setUp(argv, name, version)
}

// setUp installs a package. Debian's packages start their service at once, keepalived's only
// when it has a configuration.
func (h *Host) setUp(argv []string, name, version string) error {
	h.Packages[name], h.PackageVersions[name] = installed, version
	if unit := name + ".service"; h.w.units[unit].from == name {
		h.unit(unit).Enabled = true
	}
	if name == "haproxy" {
		if _, ok := h.Files["/etc/haproxy/haproxy.cfg"]; !ok {
			h.Put("/etc/haproxy/haproxy.cfg", 0o644, packagedHAProxy)
		}
		return h.start(argv, "haproxy.service")
	}
	return nil
}

// Controls answers hostpkg/dpkg_controls.sh. Simulated packages have no dependencies.
func (h *Host) Controls(files []string) (out []byte, err error) {
	for _, file := range files {
		text, ok := strings.CutPrefix(string(h.Files[file].Content), "deb ")
		if !ok {
			return nil, h.failure([]string{"dpkg-deb", "--field", file}, 2, file+" is not a package")
		}
		name, version, _ := strings.Cut(text, " ")
		out = fmt.Appendf(out, "Package: %s\nVersion: %s\n\n", name, version)
	}
	for _, name := range slices.Sorted(maps.Keys(h.Packages)) {
		out = fmt.Appendf(out, "Package: %s\nVersion: %s\nStatus: %s\n\n", name, h.PackageVersions[name], h.Packages[name])
	}
	return out, nil
}

// ConfigurePending answers hostpkg/dpkg_configure.sh.
func (h *Host) ConfigurePending(args []string) ([]byte, error) {
	for name, status := range h.Packages {
		if status == "unpacked" || status == "half-configured" {
			if err := h.setUp(args, name, h.PackageVersions[name]); err != nil {
				return nil, err
			}
		}
	}
	return nil, nil
}

// Repositories answers hostpkg/apt_repositories.sh.
func (h *Host) Repositories([]string) ([]byte, error) {
	if _, ok := h.Files[AptSources]; ok {
		return []byte("yes\n"), nil
	}
	return nil, nil
}

// Apt answers hostpkg/apt.sh. Its packages have version 0, older than any bundle's.
func (h *Host) Apt(args []string) ([]byte, error) {
	argv := append([]string{"apt-get"}, args...)
	if args[0] != "update" && args[0] != "install" {
		return nil, h.unknown(argv)
	}
	for _, name := range args[1:] {
		if strings.HasPrefix(name, "-") {
			continue
		}
		if !slices.Contains(strings.Fields(string(h.Files[AptSources].Content)), name) {
			return nil, h.failure(argv, 100, "E: Unable to locate package "+name)
		}
		if err := h.setUp(argv, name, "0"); err != nil {
			return nil, err
		}
	}
	return nil, nil
}
