// Package boot tests a backup without touching a cluster. It restores the backup into a
// local scratch directory and starts etcd and an API server from a bundle. They listen on
// loopback with throwaway keys, and call nobody. It then compares the objects that they
// serve with those that are stored.
package boot

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"filippo.io/age"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/client-go/rest"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/diskspace"
	"github.com/ha-install/ha-install/provision/kube/objects"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/templates"
)

// Options selects the backup and the bundle.
type Options struct {
	Backup  backup.Entry // must already be verified
	Bundle  string       // path
	Openers []age.Identity
	// Encryption is the cluster's encryption-at-rest configuration, for a backup whose keys stay closed.
	Encryption []byte
	Scratch    string // parent of the scratch directory; "" means the first temporary directory that is large enough
	Tell       func(string)
	// Values, if not nil, are all that etcd gets, by key. The snapshot is then neither read nor copied.
	Values map[string][]byte
	// APIServerArgs are the inventory's. They count if the backup's own cannot be read.
	APIServerArgs []inventory.Arg
}

// drill is the state of one Boot call.
type drill struct {
	Options
	dir       *scratch
	etcd, api *process
	keys      *keys
	began     time.Time
	result    Result
	// encryption is the path of the encryption-at-rest configuration. It is "" if the
	// key is unavailable; encrypted resources are then unreadable.
	encryption string
	sealed     bool
	prefix     string   // of the objects' keys
	settings   []string // the cluster's own flags for the API server
}

// Boot restores the backup, starts the components, counts objects and cleans up. If this
// process is killed, its children die with it and the next Boot removes the directory.
func Boot(ctx context.Context, o Options) (Result, error) {
	d := &drill{Options: o, began: time.Now()}
	m := o.Backup.Manifest
	d.result = Result{Backup: o.Backup.Path, Revision: m.Snapshot.Revision, Keys: m.Snapshot.Keys, Unread: []Unread{}}
	err := d.run(ctx, d.count)
	return d.result, err
}

// Serve is Boot, but calls use with an administrator's access instead of counting.
func Serve(ctx context.Context, o Options, use func(context.Context, *rest.Config) error) error {
	d := &drill{Options: o, began: time.Now()}
	return d.run(ctx, func(ctx context.Context) error { return use(ctx, d.config()) })
}

func (d *drill) run(ctx context.Context, use func(context.Context) error) (err error) {
	if d.dir, err = scratchFor(d.Scratch, programBytes+diskspace.ForCopy(d.databaseBytes())); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.dir.remove()) }()
	defer d.stop()
	for _, do := range []func(context.Context) error{d.unpack, d.restore, d.readSettings, d.openKeys, d.startEtcd, d.load, d.startAPI, use} {
		if err := do(ctx); err != nil {
			return err
		}
	}
	d.result.Took = since(d.began)
	return nil
}

func (d *drill) config() *rest.Config {
	return &rest.Config{Host: "https://" + d.keys.api, QPS: 200, Burst: 400, Timeout: time.Minute, WarningHandler: rest.NoWarnings{},
		TLSClientConfig: rest.TLSClientConfig{CAData: d.keys.caPEM, CertData: d.keys.certPEM, KeyData: d.keys.keyPEM}}
}

func since(t time.Time) units.Seconds { return units.Seconds(time.Since(t).Round(time.Millisecond)) }

// stop ends both, the API server first.
func (d *drill) stop() {
	for _, p := range []*process{d.api, d.etcd} {
		if p != nil {
			p.stop()
		}
	}
}

// unpack takes the three programs out of the bundle.
func (d *drill) unpack(ctx context.Context) error {
	b, err := bundle.Open(d.Bundle)
	if err != nil {
		return err
	}
	defer b.Close()
	b.Narrow(runtime.GOARCH)
	m := b.Manifest()
	d.result.Kubernetes = m.KubernetesVersion
	if m.Arch != runtime.GOARCH || runtime.GOOS != "linux" {
		return fmt.Errorf("bundle %s is for linux on %s; this machine is %s on %s", d.Bundle, m.Arch, runtime.GOOS, runtime.GOARCH)
	}
	if err := checkVersionSkew(d.Backup.Manifest.KubernetesVersion, m.KubernetesVersion); err != nil {
		return err
	}
	d.Tell(fmt.Sprintf("unpacking etcd and kube-apiserver %s of %s", m.KubernetesVersion, filepath.Base(d.Bundle)))
	for _, name := range []string{"etcdutl", "etcd", "kube-apiserver"} {
		if name == "etcdutl" && d.Values != nil {
			continue
		}
		version, err := extractProgram(ctx, b, name, d.dir.at(name))
		if err != nil {
			return fmt.Errorf("bundle %s: %s: %w", d.Bundle, name, err)
		}
		if name == "etcd" {
			d.result.Etcd = version
		}
	}
	d.keys, err = newKeys(d.dir.path, time.Now())
	return err
}

// checkVersionSkew rejects an API server of an older minor than the backup, which may not
// understand all the data. A newer one can read it.
func checkVersionSkew(of, with string) error {
	if of == "" {
		return nil // the backup does not say
	}
	data, err := version.ParseSemantic(of)
	if err != nil {
		return fmt.Errorf("the backup's version: %w", err)
	}
	program, err := version.ParseSemantic(with)
	if err != nil {
		return fmt.Errorf("the bundle's version: %w", err)
	}
	if program.Major() == data.Major() && program.Minor() < data.Minor() {
		return fmt.Errorf("the backup is from Kubernetes %s, but the bundle has %s: an older API server may not understand its data\nrun: name a bundle of v%d.%d with --bundle", of, with, data.Major(), data.Minor())
	}
	return nil
}

// restore creates an etcd data directory from the snapshot.
func (d *drill) restore(ctx context.Context) error {
	if d.Values != nil {
		return nil
	}
	d.Tell(fmt.Sprintf("restoring %s into %s", units.Bytes(d.Backup.Manifest.Snapshot.Bytes), d.dir.path))
	began := time.Now()
	file, err := filepath.Abs(filepath.Join(d.Backup.Path, backup.SnapshotFile)) // etcdutl runs in the scratch directory
	if err != nil {
		return err
	}
	p, err := start(d.dir, "etcdutl", "snapshot", "restore", file,
		"--data-dir", d.dir.at("data"), "--name", "boot", "--initial-cluster", "boot=https://127.0.0.1:1", "--initial-advertise-peer-urls", "https://127.0.0.1:1")
	if err == nil {
		err = p.wait(ctx)
	}
	d.result.Restore = since(began)
	return err
}

func (d *drill) startEtcd(ctx context.Context) error {
	ports, err := freePorts(3)
	if err != nil {
		return err
	}
	d.keys.etcd, d.keys.api = ports[0], ports[2]
	client, peer := "https://"+ports[0], "https://"+ports[1]
	d.etcd, err = start(d.dir, "etcd", "--name", "boot", "--data-dir", d.dir.at("data"),
		"--listen-client-urls", client, "--advertise-client-urls", client, "--listen-peer-urls", peer,
		"--cert-file", d.keys.cert, "--key-file", d.keys.key, "--trusted-ca-file", d.keys.ca, "--client-cert-auth",
		"--peer-cert-file", d.keys.cert, "--peer-key-file", d.keys.key, "--peer-trusted-ca-file", d.keys.ca, "--peer-client-cert-auth",
		"--unsafe-no-fsync", "--quota-backend-bytes", fmt.Sprint(16<<30), "--max-request-bytes", fmt.Sprint(maxRequestBytes), "--log-level", "warn")
	if err != nil {
		return err
	}
	return d.await(ctx, d.etcd, ports[0], "/readyz")
}

// startAPI starts an API server that trusts only the throwaway CA. Webhooks are
// disabled, because their pods do not run here.
func (d *drill) startAPI(ctx context.Context) error {
	const plugins = "MutatingAdmissionWebhook,ValidatingAdmissionWebhook,MutatingAdmissionPolicy,ValidatingAdmissionPolicy"
	return d.startAPIWith(ctx, []string{"--disable-admission-plugins", plugins})
}

func (d *drill) startAPIWith(ctx context.Context, admission []string) error {
	k := d.keys
	host, port, err := net.SplitHostPort(k.api)
	if err != nil {
		return err
	}
	egress, err := d.writeNoEgress()
	if err != nil {
		return err
	}
	args := []string{
		"--etcd-prefix", d.prefix + "/", "--egress-selector-config-file", egress,
		"--etcd-servers", "https://" + k.etcd, "--etcd-cafile", k.ca, "--etcd-certfile", k.cert, "--etcd-keyfile", k.key,
		"--bind-address", host, "--advertise-address", host, "--secure-port", port, "--tls-cert-file", k.cert, "--tls-private-key-file", k.key,
		"--client-ca-file", k.ca, "--authorization-mode", "RBAC", "--anonymous-auth=false", "--cert-dir", d.dir.path,
		"--service-account-issuer", "https://boot.invalid", "--service-account-key-file", k.key, "--service-account-signing-key-file", k.key,
		"--service-cluster-ip-range", "10.96.0.0/12", "--endpoint-reconciler-type", "none",
		"--profiling=false", "--v", "1",
		// One listing needs no cache. The API server also waits a minute for a cache that
		// it cannot fill, such as Secrets without their key.
		"--watch-cache=false",
	}
	args = slices.Concat(args, admission, d.settings)
	if d.encryption != "" {
		args = append(args, "--encryption-provider-config", d.encryption)
	}
	began := time.Now()
	if d.api, err = start(d.dir, "kube-apiserver", args...); err != nil {
		return err
	}
	d.Tell("waiting for /readyz of kube-apiserver " + d.result.Kubernetes)
	ready := "/readyz"
	if d.sealed {
		ready += "?exclude=informer-sync" // the Secrets informer never syncs
	}
	err = d.await(ctx, d.api, k.api, ready)
	d.result.Ready = since(began)
	return err
}

// openKeys writes the encryption-at-rest configuration if it can decrypt the backup's keys.
func (d *drill) openKeys(context.Context) error {
	if d.Encryption != nil {
		return d.useEncryption(d.Encryption)
	}
	staySealed := func(why string) error {
		d.sealed = true
		d.Tell("resources encrypted at rest (Secrets) cannot be read: " + why)
		return nil
	}
	if d.Backup.Manifest.Keys == nil {
		return staySealed("the backup holds no keys")
	}
	files, err := backup.OpenKeys(filepath.Join(d.Backup.Path, backup.KeysFile), d.Openers)
	if len(d.Openers) == 0 || backup.StaysSealed(err) && !backup.Named(d.Openers) {
		return staySealed("its keys were not opened; give --identity or --passphrase-file")
	}
	if err != nil {
		return fmt.Errorf("open the backup's keys: %w", err)
	}
	return d.useEncryption(files[templates.EncryptionConfigPath])
}

func (d *drill) useEncryption(config []byte) error {
	d.encryption = d.dir.at("encryption.yaml")
	return os.WriteFile(d.encryption, config, 0o600)
}

// client returns a TLS configuration that trusts only the throwaway CA.
func (k *keys) client() *tls.Config {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(k.caPEM)
	return &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{k.pair}, MinVersion: tls.VersionTLS12}
}

// count counts all objects through the API server.
func (d *drill) count(ctx context.Context) error {
	d.Tell("counting objects")
	c := &objectCounter{since: d.began, sealed: d.sealed}
	if source, err := objects.Open(ctx, d.config()); err == nil { // if not, the counter reports that the definitions cannot be read
		c.custom = slices.DeleteFunc(source.Kinds(), func(k objects.Kind) bool { return !k.Custom })
	}
	if err := c.all(ctx, d.config()); err != nil {
		select {
		case <-d.api.ended:
			return d.api.failed(fmt.Errorf("it ended while objects were counted: %w", d.api.err))
		case <-d.etcd.ended:
			return d.etcd.failed(fmt.Errorf("it ended while objects were counted: %w", d.etcd.err))
		default:
			return d.api.failed(fmt.Errorf("count objects: %w", err))
		}
	}
	d.result.Kinds, d.result.Unread, d.result.Objects = c.kinds, c.unread, c.objects
	keys, err := d.storedKeys(ctx)
	d.result.Stored, d.result.Unserved, d.result.Aggregated = int64(len(keys)), unserved(keys, c.served), c.aggregated
	return err
}
