package serverurl

import (
	"fmt"
	"io/fs"
	"slices"
	"strings"
)

// The hosts that software comes from.
var (
	registries  = []string{"registry.k8s.io", "ghcr.io", "docker.io", "quay.io"}
	fileServers = []string{"dl.k8s.io", "github.com", "raw.githubusercontent.com", "deb.debian.org",
		"archive.ubuntu.com", "ports.ubuntu.com", "dl.rockylinux.org", "repo.almalinux.org", "helm.cilium.io"}
)

// SourceMirror checks the mirror for a source, which is HOST[/PATH] of upstream. It returns the
// address as ImageMirror does for a registry, and as FileMirror does for a file server.
func SourceMirror(source, address string) (string, error) {
	host, _, _ := strings.Cut(source, "/")
	if known := slices.Concat(registries, fileServers); !slices.Contains(known, host) || !fs.ValidPath(source) {
		return "", fmt.Errorf("%q is not a source of software; these are, with an optional path: %s", source, strings.Join(known, ", "))
	}
	parse := FileMirror
	if slices.Contains(registries, host) {
		parse = ImageMirror
	}
	_, err := Mirror(address) // parse accepts ""
	if err == nil {
		address, err = parse(address)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", source, err)
	}
	return address, nil
}

// LongestSource returns the longest key of mirrors that location begins with, or "".
// It compares whole path elements.
func LongestSource(mirrors map[string]string, location string) (longest string) {
	for source := range mirrors {
		if strings.HasPrefix(location+"/", source+"/") && len(source) > len(longest) {
			longest = source
		}
	}
	return longest
}
