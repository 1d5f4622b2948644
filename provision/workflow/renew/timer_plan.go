package renew

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/templates"
)

// need is how pressing a renewal is.
type need int

const (
	notNeeded   need = iota
	along            // only together with a certificate that is due
	due              // within the window, in the master's turn, and behind the gates
	interrupted      // the files are new, and a restart is owed: it does not wait for the window
	urgent           // at once: an expiry would do more harm than anything that the gates prevent
)

// needOf judges the first certificate of a file, and returns the lifetime of its successor.
func needOf(c certs.Certificate, lifetime time.Duration, now time.Time) (need, time.Duration) {
	left := c.NotAfter.Sub(now)
	if now.Before(c.NotBefore) { // it was signed by a clock that was ahead
		left = 0
	}
	switch {
	case c.File == certs.KubeletClient && left <= 0: // until then the kubelet renews it
		return urgent, pki.KubeletLifetime
	case c.File == certs.KubeletServer:
		lifetime = pki.AsLongAsTheCA
	case c.Renewal == "":
		return notNeeded, 0
	}
	switch m := templates.MarginsFor(lifetime); {
	case left <= m.Urgent:
		return urgent, lifetime
	case left <= m.Due:
		return due, lifetime
	case left <= m.Along:
		return along, lifetime
	}
	return notNeeded, 0
}

// owedRestart reports whether a controller has not read its kubeconfig. A file that seems to be from
// the future would stay newer than every new process.
func owedRestart(c certs.Certificate, now time.Time) bool {
	return isController(c.Process) && c.Restart != "" && !c.Changed.After(now)
}

func isController(process string) bool {
	return process == certs.ControllerManager || process == certs.Scheduler
}

// ownRenewal is a master's renewal of its own certificates.
type ownRenewal struct {
	*session.Session
	self     inventory.Host
	lifetime time.Duration
	// obstacles are what the last plan found that only an operator can fix. The rest is renewed anyway.
	obstacles error
}

// ownPlan is what a master has to do. The certificates in it are signed already.
type ownPlan struct {
	need     need
	files    []host.File
	kubelet  []byte   // its client certificate and key; nil to keep them
	restarts []string // of controllers
}

func (p ownPlan) String() string {
	n := len(p.files)
	if p.kubelet != nil {
		n++
	}
	text := fmt.Sprintf("renewed %d certificates", n)
	if len(p.restarts) > 0 {
		text += ", and restarted " + strings.Join(p.restarts, " and ")
	}
	return text
}

// plan changes nothing. It loads the CAs even if nothing is due, so that a missing key shows at once.
func (r *ownRenewal) plan(ctx context.Context) (p ownPlan, err error) {
	h := r.On(r.self.Name)
	signers, err := readSigners(ctx, h, r.Cluster.Metadata.Name)
	if err != nil {
		return p, err
	}
	all, obstacles, err := status.ReadCertificateFiles(ctx, h, r.self)
	if err != nil {
		return p, err
	}
	for i, err := range obstacles {
		obstacles[i] = fmt.Errorf("%w: run ha-install certs renew INVENTORY", err)
	}
	now := time.Now()
	for _, c := range slices.CompactFunc(all, func(a, b certs.Certificate) bool { return a.File == b.File }) { // without chains
		if c.CA && c.NotAfter.Sub(now) <= templates.MarginsFor(r.lifetime).Due {
			obstacles = append(obstacles, fmt.Errorf("the CA %s expires on %s, and no certificate outlives it: run ha-install certs rotate-ca INVENTORY", c.File, c.NotAfter.Format(time.DateOnly)))
		}
		if err := p.add(ctx, h, signers, c, r.lifetime, now); err != nil {
			obstacles = append(obstacles, fmt.Errorf("cannot renew %s: %w", c.File, err))
		}
	}
	r.obstacles = errors.Join(obstacles...)
	return p, nil
}

// add signs a certificate that needs it, and notes the restart that its reader needs.
func (p *ownPlan) add(ctx context.Context, h host.Reader, by signers, c certs.Certificate, lifetime time.Duration, now time.Time) (err error) {
	var renewed host.File
	n, ttl := needOf(c, lifetime, now)
	if n != notNeeded {
		renewed, err = by.prolongFile(ctx, h, c.File, now, ttl)
	}
	if errors.Is(err, pki.ErrForeign) && c.File == certs.KubeletServer { // an adopted kubelet signs its own
		err = nil
	}
	owed := owedRestart(c, now)
	if owed {
		p.need = max(p.need, interrupted)
	}
	if owed || renewed.Content != nil && isController(c.Process) {
		p.restarts = append(p.restarts, c.Process)
	}
	if renewed.Content == nil {
		return err
	}
	if p.need = max(p.need, n); c.File == certs.KubeletClient {
		p.kubelet = renewed.Content
	} else {
		p.files = append(p.files, renewed)
	}
	return nil
}

// signers are a master's CA set and, during a rotation, its successor.
type signers []*pki.CASet

func readSigners(ctx context.Context, h host.Reader, cluster string) (signers, error) {
	if err := state.RequireOurs(ctx, h, cluster, false); err != nil {
		return nil, err
	}
	current, err := pki.LoadAtAnyAge(func(name string) ([]byte, error) { return h.ReadFile(ctx, path.Join(kubehost.PKIDir, name)) })
	if err != nil {
		return nil, fmt.Errorf("cannot sign with the CAs in %s: %w", kubehost.PKIDir, err)
	}
	rotation, err := state.RotationRecord.Read(ctx, h)
	if rotation != nil {
		return signers{current, rotation.Next}, nil
	}
	return signers{current}, err
}

// prolong keeps the issuer, so it neither advances a rotation nor undoes it.
func (s signers) prolong(content []byte, now time.Time, ttl time.Duration) (prolonged []byte, err error) {
	for _, set := range s {
		if prolonged, err = set.Prolong(content, now, ttl); !errors.Is(err, pki.ErrForeign) {
			break
		}
	}
	return prolonged, err
}

// prolongFile returns a PEM file or a kubeconfig with its certificate prolonged. The file has no
// content if its CA leaves no time to gain.
func (s signers) prolongFile(ctx context.Context, h host.Reader, name string, now time.Time, ttl time.Duration) (f host.File, err error) {
	seen, err := h.Stat(ctx, name)
	if err != nil {
		return f, err
	}
	content, err := h.ReadFile(ctx, name)
	if err != nil {
		return f, err
	}
	f = host.File{Path: name, Mode: seen[name].Mode.Perm(), Secret: true}
	if path.Ext(name) != ".conf" {
		f.Content, err = s.prolong(content, now, ttl)
		return f, err
	}
	config, err := clientcmd.Load(content)
	if err != nil {
		return f, errors.New("it is not a kubeconfig") // the parser's error may quote a key
	}
	for _, user := range config.AuthInfos {
		if len(user.ClientCertificateData) == 0 {
			continue
		}
		if user.ClientCertificateData, err = s.prolong(user.ClientCertificateData, now, ttl); user.ClientCertificateData == nil {
			return f, err
		}
	}
	f.Content, err = clientcmd.Write(*config)
	return f, err
}
