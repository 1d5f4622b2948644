package mirror

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/software/release"
	"github.com/ha-install/ha-install/provision/software/signature"
)

// Architectures all get the same bytes, so only tests that run nothing name two. What was
// published for other architectures stays, in the same sums and indexes.
type Architectures []string

// Kubernetes publishes programs as dl.k8s.io does, and advances the markers of stable releases.
func (m *Mirror) Kubernetes(version string, all Architectures, programs Files) error {
	files := Files{}
	for name, content := range programs {
		digest := sum(content)
		sig, cert, err := m.signer.Blob(digest, signature.KubernetesFiles)
		if err != nil {
			return err
		}
		for _, arch := range all {
			at := version + "/bin/linux/" + arch + "/" + name
			files[at], files[at+".sha256"], files[at+".sig"], files[at+".cert"] = content, []byte(digest), sig, cert
		}
	}
	v, err := release.Parse(version)
	if err != nil {
		return err
	}
	for _, marker := range []string{"stable.txt", fmt.Sprintf("stable-1.%d.txt", v.Minor)} {
		text, _ := os.ReadFile(filepath.Join(m.dir, "files/dl.k8s.io/release", marker))
		if old, err := release.Parse(string(text)); err != nil || old.Compare(v) < 0 {
			files[marker] = []byte(version)
		}
	}
	return m.Put("dl.k8s.io/release", files)
}

// Containerd publishes the static archive and its attestation.
func (m *Mirror) Containerd(version string, all Architectures, programs Files) error {
	dir := "github.com/containerd/containerd/releases/download/" + version
	files, err := m.published(dir, "*.tar.gz")
	if err != nil {
		return err
	}
	sums, archive := map[string]string{}, zip(Tar("bin/", programs))
	for _, arch := range all {
		files[fmt.Sprintf("containerd-static-%s-linux-%s.tar.gz", version[1:], arch)] = archive
	}
	for name, content := range maps.Clone(files) {
		files[name+".sha256sum"], sums[name] = namedSums(Files{name: content}), sum(content)
	}
	if files["containerd-"+version[1:]+"-attestation.intoto.jsonl"], err = m.signer.Attestation(sums, signature.Containerd(version)); err != nil {
		return err
	}
	return m.Put(dir, files)
}

// Runc publishes the program and its clear-signed sums. Without any architecture, the sums name no program.
func (m *Mirror) Runc(version string, all Architectures, programs Files) error {
	dir := "github.com/opencontainers/runc/releases/download/" + version
	files, err := m.published(dir, "runc.*64")
	if err != nil {
		return err
	}
	if len(all) == 0 {
		clear(files)
	}
	files["runc.tar.xz"] = []byte("sources")
	for _, arch := range all {
		files["runc."+arch] = programs["runc"]
	}
	signed, err := m.signer.ClearSign(namedSums(files))
	if err != nil {
		return err
	}
	files["runc.sha256sum"] = signed
	return m.Put(dir, files)
}

// CNIPlugins publishes their archive, which also holds documents.
func (m *Mirror) CNIPlugins(version string, all Architectures, programs Files) error {
	content := Files{"README.md": []byte("# Plugins\n")}
	maps.Copy(content, programs)
	files, archive := Files{}, zip(Tar("./", content))
	for _, arch := range all {
		name := fmt.Sprintf("cni-plugins-linux-%s-%s.tgz", arch, version)
		files[name], files[name+".sha256"] = archive, namedSums(Files{name: archive})
	}
	return m.Put("github.com/containernetworking/plugins/releases/download/"+version, files)
}

// Etcd publishes its release archive.
func (m *Mirror) Etcd(version string, all Architectures, programs Files) error {
	dir := "github.com/etcd-io/etcd/releases/download/" + version
	files, err := m.published(dir, "*.tar.gz")
	if err != nil {
		return err
	}
	files["etcd-"+version+"-windows-amd64.zip"] = []byte("for another system")
	for _, arch := range all {
		name := fmt.Sprintf("etcd-%s-linux-%s", version, arch)
		files[name+".tar.gz"] = zip(Tar(name+"/", programs))
	}
	files["SHA256SUMS"] = namedSums(files)
	return m.Put(dir, files)
}

// Suite publishes the main component of an apt suite. archive is upstream's URL, and index is
// the text of Packages.
func (m *Mirror) Suite(archive, suite string, all Architectures, index string, pool Files) error {
	_, dir, _ := strings.Cut(archive, "://")
	indexes, err := m.published(dir+"/dists/"+suite, "main/binary-*/Packages.gz")
	if err != nil {
		return err
	}
	for _, arch := range all {
		indexes["main/binary-"+arch+"/Packages.gz"] = zip([]byte(index))
	}
	var architectures []string
	files, sums := Files{}, ""
	maps.Copy(files, pool)
	for _, name := range slices.Sorted(maps.Keys(indexes)) {
		zipped := indexes[name]
		plain, err := unzip(zipped)
		if err != nil {
			return fmt.Errorf("%s of %s: %w", name, suite, err)
		}
		architectures = append(architectures, strings.TrimPrefix(path.Dir(name), "main/binary-"))
		files["dists/"+suite+"/"+name] = zipped
		files["dists/"+suite+"/"+path.Dir(name)+"/by-hash/SHA256/"+sum(zipped)] = zipped
		// As on Debian's servers, the plain index is listed but not served.
		sums += fmt.Sprintf(" %s %d %s\n %s %d %[3]s.gz\n", sum(plain), len(plain), strings.TrimSuffix(name, ".gz"), sum(zipped), len(zipped))
	}
	text := fmt.Appendf(nil, "Suite: %s\nCodename: %[1]s\nDate: %s\nArchitectures: %s\nComponents: main\nAcquire-By-Hash: yes\nSHA256:\n%s",
		suite, time.Now().UTC().Format(time.RFC1123), strings.Join(architectures, " "), sums)
	signed, err := m.signer.ClearSign(text)
	if err != nil {
		return err
	}
	files["dists/"+suite+"/InRelease"] = signed
	return m.Put(dir, files)
}

// Repository publishes a directory with repodata at upstream's URL, and signs it.
func (m *Mirror) Repository(url, dir string) error {
	files := Files{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files[name], err = os.ReadFile(filepath.Join(dir, name))
		}
		return err
	})
	if err == nil {
		files["repodata/repomd.xml.asc"], err = m.signer.DetachSign(files["repodata/repomd.xml"])
	}
	if err != nil {
		return err
	}
	_, at, _ := strings.Cut(url, "://")
	return m.Put(at, files)
}

func namedSums(files Files) (text []byte) {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		text = fmt.Appendf(text, "%s  %s\n", sum(files[name]), name)
	}
	return text
}

// Tar packs files into dir, which ends in a slash or is "". All but documents are executable.
// Writing to memory cannot fail.
func Tar(dir string, files Files) []byte {
	var buf bytes.Buffer
	t := tar.NewWriter(&buf)
	for i, c := range dir {
		if c == '/' {
			_ = t.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: dir[:i+1], Mode: 0o755})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		head := &tar.Header{Typeflag: tar.TypeReg, Name: dir + name, Mode: 0o755, Size: int64(len(files[name]))}
		if path.Ext(name) == ".md" {
			head.Mode = 0o644
		}
		_ = t.WriteHeader(head)
		_, _ = t.Write(files[name])
	}
	_ = t.Close()
	return buf.Bytes()
}

func zip(content []byte) []byte {
	var buf bytes.Buffer
	w, _ := gzip.NewWriterLevel(&buf, gzip.BestSpeed)
	_, _ = w.Write(content)
	_ = w.Close()
	return buf.Bytes()
}

func unzip(zipped []byte) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(zipped))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

// CiliumChart publishes a chart.
func (m *Mirror) CiliumChart(version string, chart Files) error {
	return m.Put("helm.cilium.io", Files{"cilium-" + version + ".tgz": zip(Tar("cilium/", chart))})
}
