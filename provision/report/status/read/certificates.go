package read

import (
	"bytes"
	"context"
	"embed"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
)

//go:embed *.sh
var scripts embed.FS

// unloadedCertificates returns a master's controllers that are older than their kubeconfig, as after
// kubeadm certs renew. etcd and the API server read their certificates again by themselves.
func unloadedCertificates(ctx context.Context, ih inventory.Host, h host.Reader) (processes []string, _ error) {
	files := slices.DeleteFunc(certs.FilesFor(true, false, false), func(f certs.File) bool {
		return f.Process != certs.ControllerManager && f.Process != certs.Scheduler
	})
	seen, err := QueryCertificates(ctx, h, ih, files)
	all, _ := certs.List(files, seen, time.Now(), 0) // another check reports a damaged file
	for _, c := range all {
		if c.Restart != "" {
			processes = append(processes, c.Process)
		}
	}
	return processes, err
}

var certificatesScript = shell.Script(scripts, "read/certificates.sh", shell.Values{"PROCESSES": kubehost.ProcessFunction})

// processArguments identifies, by name and one argument, the processes that load
// certificates at startup.
func processArguments(ih inventory.Host) []string {
	return []string{
		"process=" + certs.Etcd + " etcd " + layout.EtcdArgument(ih),
		"process=" + certs.APIServer + " kube-apiserver " + layout.APIArgument(ih),
		"process=" + certs.ControllerManager + " kube-controller --kubeconfig=/etc/kubernetes/controller-manager.conf",
		"process=" + certs.Scheduler + " kube-scheduler --kubeconfig=/etc/kubernetes/scheduler.conf",
	}
}

// QueryCertificates runs certificatesScript for these files.
func QueryCertificates(ctx context.Context, h host.Reader, ih inventory.Host, files []certs.File) (certs.Seen, error) {
	if len(files) == 0 {
		return certs.Seen{}, nil
	}
	argv := []string{"sh", "-c", certificatesScript, "ha-install-certificates"}
	for _, f := range files {
		argv = append(argv, "file="+f.Path)
	}
	for _, f := range files {
		if f.Process != "" && f.Key() != "" { // the script prints only when a key was written
			argv = append(argv, "file="+f.Key())
		}
	}
	if ih.Role == inventory.RoleControlPlane {
		argv = append(argv, processArguments(ih)...)
	}
	out, err := h.Query(ctx, argv...)
	if err != nil {
		return certs.Seen{}, err
	}
	return parseCertificates(out)
}

// parseCertificates reads what the script printed.
func parseCertificates(out []byte) (certs.Seen, error) {
	seen := certs.Seen{Files: map[string]certs.Found{}, Began: map[string]time.Time{}}
	at := ""
	for line := range bytes.Lines(out) {
		text := strings.TrimSpace(string(line))
		file, isFile := strings.CutPrefix(text, "file=")
		process, isProcess := strings.CutPrefix(text, "process=")
		if !isFile && !isProcess {
			if at != "" {
				found := seen.Files[at]
				found.PEM = append(found.PEM, line...)
				seen.Files[at] = found
			}
			continue
		}
		value := file
		if isProcess {
			value = process
		}
		stamp, name, _ := strings.Cut(value, " ")
		seconds, err := strconv.ParseInt(stamp, 10, 64)
		if err != nil || name == "" {
			return seen, fmt.Errorf("unexpected host output %.80q: no time and name", text)
		}
		when := time.Unix(seconds, 0)
		if isFile {
			at = name
			seen.Files[at] = certs.Found{Changed: when}
			continue
		}
		if before, known := seen.Began[name]; !known || when.Before(before) {
			seen.Began[name] = when
		}
	}
	return seen, nil
}
