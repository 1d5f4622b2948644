package inputs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/upstream"
)

// CheckFiles checks the local files that the inventory names: bundle, CA files, manifests, logins, SSH
// keys and known hosts. wrong lists unusable files. absent lists missing ones, which may
// exist on the machine that runs apply. Each issue points to its inventory field. It
// contacts no host.
func CheckFiles(s *session.Session) (absent, wrong []inventory.Issue) {
	f := &fileCheck{session: s}
	f.bundle()
	f.trust()
	f.ca()
	f.manifests()
	f.masterFiles()
	readEgress(s, f.add)
	f.ssh("spec.ssh", s.Cluster.Spec.SSH)
	for i, h := range s.Cluster.Spec.Hosts {
		f.ssh(fmt.Sprintf("spec.hosts[%d].ssh", i), h.SSH)
	}
	return f.absent, f.wrong
}

type fileCheck struct {
	session       *session.Session
	absent, wrong []inventory.Issue
}

// add records a problem with the file that field names.
func (f *fileCheck) add(field string, err error, hint string) {
	issue := f.session.Cluster.Issue(field, err.Error(), hint)
	if errors.Is(err, fs.ErrNotExist) {
		f.absent = append(f.absent, issue)
	} else {
		f.wrong = append(f.wrong, issue)
	}
}

func (f *fileCheck) bundle() {
	b, err := OpenBundle(f.session)
	if err != nil {
		f.add("spec.software.bundle", err, "want the path of a bundle; a relative one starts at the inventory's directory")
	}
	if b != nil {
		b.Close()
	}
}

func (f *fileCheck) trust() {
	if file := f.session.Cluster.Spec.Software.ExtraTrust; file != "" {
		if _, _, err := upstream.ReadTrust(f.session.Path(file)); err != nil {
			f.add("spec.software.extraTrust", err, "a relative path starts at the inventory's directory")
		}
	}
	if file := f.session.Cluster.Spec.Software.Trust; file != "" {
		if _, _, err := upstream.ReadTrust(f.session.Path(file)); err != nil {
			f.add("spec.software.trust", err, "a relative path starts at the inventory's directory")
		}
	}
}

func (f *fileCheck) ca() {
	const field = "spec.pki.directory"
	dir := f.session.Cluster.Spec.PKI.Directory
	if dir == "" {
		return
	}
	_, err := LoadProvidedCA(f.session)
	for _, err := range failure.Flatten(err) {
		var missing *pki.MissingError
		switch {
		case !errors.As(err, &missing):
			f.add(field, fmt.Errorf("%s: %w", dir, err), "")
		case missing.None():
			f.add(field, fmt.Errorf("%s: %w", dir, err), "want ca.crt and ca.key, or the eight files of "+kubehost.PKIDir+"; once the cluster is installed, the masters have them and you can remove this field")
		default: // a partial CA set is wrong, not absent
			f.add(field, errors.New(dir+": "+missing.Error()), "ca.crt and ca.key alone will also do")
		}
	}
}

func (f *fileCheck) manifests() {
	cni := f.session.Cluster.Spec.Network.CNI
	if cni.Plugin != inventory.CNIManifests {
		return
	}
	for i, name := range cni.Manifests {
		if _, err := readCNIManifest(f.session, name); err != nil { // manifests ship with the inventory, so a missing one is wrong
			f.wrong = append(f.wrong, f.session.Cluster.Issue(fmt.Sprintf("spec.network.cni.manifests[%d]", i), err.Error(),
				"want a file of Kubernetes objects in YAML; a relative path starts at the inventory's directory"))
		}
	}
}

func (f *fileCheck) ssh(at string, ssh inventory.SSH) {
	for i, name := range ssh.KnownHosts {
		if _, err := sshconn.KnownHosts(f.session.Path(name)); err != nil {
			f.add(fmt.Sprintf("%s.knownHosts[%d]", at, i), err, "")
		}
	}
	if file := ssh.SudoPasswordFile; file != "" {
		if _, err := usertext.ReadSecret(f.session.Path(file)); err != nil {
			f.add(at+".sudoPasswordFile", err, "want the password on the first line; a relative path starts at the inventory's directory")
		}
	}
	f.keys(at+".identityFiles", ssh.IdentityFiles)
	if ssh.Bastion != nil {
		f.keys(at+".bastion.identityFiles", ssh.Bastion.IdentityFiles)
	}
}

// keys checks identity files. A .pub file is enough, since an agent may hold the private key.
func (f *fileCheck) keys(field string, files []string) {
	for i, name := range files {
		file := f.session.Path(name)
		if _, err := os.Stat(file + ".pub"); err == nil {
			continue
		}
		if _, err := usertext.KeyLimit.ReadFile(file); err != nil {
			f.add(fmt.Sprintf("%s[%d]", field, i), err, "want a private key; a relative path starts at the inventory's directory")
		}
	}
}

// LoadProvidedCA loads the CA set of spec.pki.directory. If that has only the cluster's CA, it generates the rest.
func LoadProvidedCA(s *session.Session) (*pki.CASet, error) {
	return LoadProvidedCAWith(s, func() (*pki.CASet, error) { return pki.New(time.Now()) })
}

// LoadProvidedCAWith is LoadProvidedCA with another source of the rest.
func LoadProvidedCAWith(s *session.Session, rest func() (*pki.CASet, error)) (*pki.CASet, error) {
	dir := s.Path(s.Cluster.Spec.PKI.Directory)
	return pki.LoadGiven(func(name string) ([]byte, error) { return usertext.ReadFile(path.Join(dir, name), usertext.PEM) }, rest, time.Now())
}
