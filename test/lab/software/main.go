// Command software compiles what upstream publishes from Go modules, and puts it into a mirror
// with upstream's layout. It then fetches from that mirror as ha-install does, and writes bundles.
//
//	go run ./test/lab/software                 the lab's release
//	go run ./test/lab/software -k8s v1.37.1    any release that the module proxy has, or "newest"
//	go run ./test/lab/software -tested 2       the two newest tested releases
//	go run ./test/lab/software -distribution bookworm -distribution ./noble.sources
//	go run ./test/lab/software -arm64          also a second mirror, with the lab's release for an arm64 worker
//	go run ./test/lab/software -conformance    Kubernetes' test suite and its images; no bundle
//	go run ./test/lab/software -tenants        a PostgreSQL operator, its database and its storage; no bundle
//	go run ./test/lab/software -cilium         also Cilium's images and chart
//	go run ./test/lab/software -released       also the versions that earlier programs install
//	go run ./test/lab/software -application    also what the manual's first application downloads; needs micromamba
//	go run ./test/lab/software COMMAND...      serve the mirror while a command runs; no bundle
//
// Everything is kept in ${HA_INSTALL_CACHE:-~/.cache/ha-install}; a second run takes seconds.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/upstream"
	"github.com/ha-install/ha-install/test/lab"
	"github.com/ha-install/ha-install/test/lab/distro"
)

func main() {
	var versions, distributions names
	flag.Var(&versions, "k8s", "a Kubernetes release, newest, or earlier-patch (from which a test upgrades); may be given several times")
	flag.Var(&distributions, "distribution", "release whose packages are published (\"trixie\"), or a file of its apt sources; may be given several times (default: this machine's)")
	tested := flag.Int("tested", 1, "how many of the newest tested releases to add")
	conformance := flag.Bool("conformance", false, "build only Kubernetes' conformance suite and its images, for the lab's release")
	tenants := flag.Bool("tenants", false, "build only the manifests and images of the lab's tenants")
	arm64 := flag.Bool("arm64", false, "also cross-compile what an arm64 worker runs of the lab's release, into a copy of the mirror")
	withCilium := flag.Bool("cilium", false, "also put Cilium into the mirror")
	released := flag.Bool("released", false, "also put what earlier programs install into the mirror")
	application := flag.Bool("application", false, "also build the manifests and images of the manual's first application")
	flag.Parse()
	for i := range min(*tested, len(inventory.TestedVersions)) {
		versions = append(versions, inventory.TestedVersions[len(inventory.TestedVersions)-1-i])
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	w, err := openWorkshop(ctx)
	switch {
	case err != nil:
	case *conformance:
		err = w.publishConformance(ctx, lab.DefaultVersion, filepath.Join(w.cache, lab.ConformanceDir))
	case *tenants:
		err = w.publishTenants(ctx, filepath.Join(w.cache, lab.TenantsDir))
	default:
		err = w.run(ctx, versions, distributions, flag.Args())
		if err == nil && *withCilium {
			err = w.publishCilium(ctx)
		}
		if err == nil && *released {
			err = w.publishReleased(ctx)
		}
		if err == nil && *application {
			err = w.publishApplication(ctx, filepath.Join(w.cache, lab.ApplicationDir))
		}
		if err == nil && *arm64 {
			err = w.publishForARM64(ctx, lab.DefaultVersion, distributions)
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "software:", err)
		os.Exit(1)
	}
	w.close()
}

func (w *workshop) run(ctx context.Context, versions, distributions, command []string) (err error) {
	for i, version := range versions {
		if versions[i], err = resolve(ctx, version); err != nil {
			return err
		}
	}
	w.installOnly = len(command) > 0 && len(versions) == 1
	request := upstream.Request{Architectures: []string{w.arch}, Flannel: true, NetworkPolicy: true}
	if request.Distributions, err = w.publishAll(ctx, versions, distributions); err != nil {
		return err
	}
	server, err := w.mirror.Serve(lab.MirrorAddress)
	if err != nil {
		return err
	}
	defer server.Close()
	if len(command) > 0 {
		cmd := exec.CommandContext(ctx, command[0], command[1:]...)
		cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
		return cmd.Run()
	}
	for _, request.Kubernetes = range versions {
		file := filepath.Join(w.cache, "bundles", distro.BundleName(request.Kubernetes, w.arch, distributions...))
		if err := w.bundle(ctx, request, file); err != nil {
			return err
		}
		fmt.Println(file)
	}
	return nil
}

// bundle also fills ha-install's cache, so the lab's inventory works while the mirror is not served.
func (w *workshop) bundle(ctx context.Context, r upstream.Request, file string) error {
	fetcher, err := upstream.New(upstream.Options{Log: w.log, Software: inventory.Software{
		Mirror: inventory.Mirror{Files: "http://" + lab.MirrorAddress + "/files", Images: lab.MirrorAddress}, Trust: w.mirror.Trust(),
	}})
	if err != nil {
		return err
	}
	b, err := fetcher.Fetch(ctx, r)
	if err != nil {
		return err
	}
	_, err = b.Save(ctx, file)
	return err
}

func resolve(ctx context.Context, version string) (string, error) {
	switch version {
	case "earlier-patch":
		return lab.EarlierPatch, nil
	case "newest":
		all, err := releasesOf(ctx, kubernetesModule)
		if err != nil {
			return "", err
		}
		return all[len(all)-1], nil
	}
	return inventory.CanonicalVersion(version), nil
}
