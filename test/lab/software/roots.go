package main

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/test/fake/mirror"
)

// imagePackages are in the root below kube-proxy, flannel and kube-router.
var imagePackages = []string{"iptables", "nftables", "ipset"}

// iptablesRoot returns the tar of a root with iptables, nft and ipset and nothing else:
// the files of the packages without documentation, and the names that Debian's
// alternatives would make.
func (w *workshop) iptablesRoot(ctx context.Context, a *apt) (string, error) {
	debs, err := a.packages(ctx, false, imagePackages)
	if err != nil {
		return "", err
	}
	h := sha256.New()
	fmt.Fprintln(h, imageFormat)
	for _, d := range debs {
		fmt.Fprintln(h, d.name, d.version, d.arch)
	}
	file := filepath.Join(w.cache, "images", "root-"+hex.EncodeToString(h.Sum(nil))[:12]+".tar.layer")
	if _, err := os.Stat(file); err == nil {
		return file, nil
	}
	return file, writeFile(file, func(out io.Writer) error {
		return writeRoot(ctx, out, debs, func(map[string]bool) map[string]string { return iptablesLinks() })
	})
}

func iptablesLinks() map[string]string {
	links := map[string]string{}
	for _, name := range []string{"iptables", "ip6tables"} {
		for _, suffix := range []string{"", "-save", "-restore"} {
			links["usr/sbin/"+name+suffix] = "xtables-nft-multi"
		}
	}
	return links
}

// writeRoot writes the tar of the packages' files, and of the links that linksFor wants beside them.
func writeRoot(ctx context.Context, out io.Writer, debs []deb, linksFor func(seen map[string]bool) map[string]string) error {
	t := tar.NewWriter(out)
	seen := map[string]bool{"tmp/": true}
	if err := t.WriteHeader(&tmp); err != nil {
		return err
	}
	for _, d := range debs {
		if err := copyDeb(ctx, t, d, seen); err != nil {
			return fmt.Errorf("%s: %w", d.name, err)
		}
	}
	links := linksFor(seen)
	for _, name := range mergedRoot(seen) {
		links[name] = "usr/" + name
	}
	for _, name := range slices.Sorted(maps.Keys(links)) {
		if err := t.WriteHeader(new(link(name, links[name]))); err != nil {
			return err
		}
	}
	return t.Close()
}

// mergedRoot returns the links into /usr through which programs find their loader on Debian 13,
// Ubuntu 24.04 and later. A host gets them from base-files.
func mergedRoot(seen map[string]bool) []string {
	return slices.DeleteFunc([]string{"lib", "lib64"}, func(name string) bool { return seen[name+"/"] || !seen["usr/"+name+"/"] })
}

// copyDeb adds a package's files to t, leaving out what no program there reads.
func copyDeb(ctx context.Context, t *tar.Writer, d deb, seen map[string]bool) error {
	cmd := exec.CommandContext(ctx, "dpkg-deb", "--fsys-tarfile", d.file)
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	copyErr := copyTar(t, tar.NewReader(pipe), seen)
	if copyErr != nil {
		pipe.Close()
	}
	return errors.Join(copyErr, cmd.Wait())
}

func copyTar(t *tar.Writer, from *tar.Reader, seen map[string]bool) error {
	for {
		head, err := from.Next()
		if errors.Is(err, io.EOF) {
			_, err = io.Copy(io.Discard, from)
			return err
		}
		if err != nil {
			return err
		}
		name := strings.TrimPrefix(head.Name, "./")
		if name == "" || seen[name] || unread(name) {
			continue
		}
		seen[name] = true
		head.Name, head.Uname, head.Gname = name, "", ""
		if err := t.WriteHeader(head); err != nil {
			return err
		}
		if _, err := io.Copy(t, from); err != nil {
			return err
		}
	}
}

func unread(name string) bool {
	if strings.HasPrefix(name, "usr/share/postgresql/") || strings.HasPrefix(name, "usr/share/zoneinfo/") {
		return false
	}
	for _, prefix := range []string{"usr/share/", "usr/lib/x86_64-linux-gnu/gconv/", "usr/lib/aarch64-linux-gnu/gconv/"} {
		if strings.HasPrefix(name, prefix) {
			return true
		}
	}
	return false
}

var tmp = tar.Header{Typeflag: tar.TypeDir, Name: "tmp/", Mode: 0o1777}

func link(name, to string) tar.Header {
	return tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: to, Mode: 0o777}
}

// layerOf returns a layer of directories and links. Writing to memory cannot fail.
func layerOf(entries ...tar.Header) []byte {
	var layer bytes.Buffer
	t := tar.NewWriter(&layer)
	for _, entry := range entries {
		_ = t.WriteHeader(&entry)
	}
	_ = t.Close()
	return layer.Bytes()
}

// publishBusyBox makes the probe's base image from busybox-static.
func (w *workshop) publishBusyBox(ctx context.Context, ref string) error {
	const file = "/bin/busybox"
	program, err := os.ReadFile(w.sysroot + file)
	if err != nil {
		return fmt.Errorf("%w; run make deps", err)
	}
	return w.once(path.Base(ref), string(program), func() error {
		applets, err := output(ctx, "", file, "--list")
		if err != nil {
			return err
		}
		links := []tar.Header{tmp}
		for name := range strings.FieldsSeq(applets) {
			if name != "busybox" {
				links = append(links, link("bin/"+name, "busybox"))
			}
		}
		layers := [][]byte{mirror.Tar("bin/", mirror.Files{"busybox": program}), layerOf(links...)}
		return w.mirror.Image(mirror.Image{Ref: ref, Layers: layers}, mirror.Architectures{w.arch})
	})
}
