package read

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/admission"
	"github.com/ha-install/ha-install/provision/kube/reach"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/staticpod"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
)

// paths has each API server take its paths, from the moment that it has answered. All of that runs beside the
// rest of the round, and sends no host a command.
type paths struct {
	session *session.Session
	ctx     context.Context
	probes  sync.WaitGroup

	first, listing sync.Once
	listed         extensions
	listedKnown    chan struct{}
	nodes          []corev1.Node
	nodesKnown     chan struct{}

	mu   sync.Mutex
	seen facts.Paths
}

func newPaths(ctx context.Context, s *session.Session) *paths {
	return &paths{
		session: s, ctx: ctx, listedKnown: make(chan struct{}), nodesKnown: make(chan struct{}),
		seen: facts.Paths{Servers: map[string]facts.Server{}},
	}
}

// extensions are all that users have added to the API.
type extensions struct {
	webhooks []admission.Webhook
	apis     admission.APIs
	err      error
}

func listExtensions(ctx context.Context, client *kube.Client) (e extensions) {
	var webhooksErr, apisErr error
	var wg sync.WaitGroup
	wg.Go(func() { e.webhooks, webhooksErr = admission.AllWebhooks(ctx, client) })
	wg.Go(func() { e.apis, apisErr = admission.ListAPIs(ctx, client) })
	wg.Wait()
	e.err = errors.Join(webhooksErr, apisErr)
	return e
}

// extensions are listed once, through the first API server that is ready.
func (p *paths) extensions(client *kube.Client) extensions {
	p.listing.Do(func() {
		go func() { // the others wait on a channel: the tests' clock stands still while one waits for a lock
			defer close(p.listedKnown)
			p.listed = listExtensions(p.ctx, client)
		}()
	})
	<-p.listedKnown
	return p.listed
}

// deadExtensions are those that no API server can reach, by the cluster's own account.
func (p *paths) deadExtensions(client *kube.Client) facts.Extensions {
	e := p.extensions(client)
	if e.err != nil && p.ctx.Err() == nil { // this one has answered the rest of the round
		e = listExtensions(p.ctx, client)
	}
	dead := facts.Extensions{APIs: e.apis.Unavailable, Err: e.err}
	for _, w := range e.webhooks {
		if w.Why != "" && w.FailsOpen() {
			dead.Skipped = append(dead.Skipped, w)
		} else if w.Why != "" {
			dead.Webhooks = append(dead.Webhooks, w)
		}
	}
	return dead
}

// server is one API server.
type server struct {
	*paths
	master string
	client *kube.Client
}

// begin starts the probes of a master. known has the files of its look. An API server that waits for its
// informers is asked only about its storage, which may be why.
func (p *paths) begin(known context.Context, ih inventory.Host, state string) {
	if state != facts.OK && !strings.Contains(state, "informer-sync") {
		return
	}
	client, err := p.session.API(known, ih)
	if err != nil {
		p.note(err)
		return
	}
	s := server{p, ih.Name, client}
	p.probes.Go(s.storage)
	if state != facts.OK {
		return
	}
	content, _ := p.session.On(ih.Name).ReadFile(known, layout.APIServerManifest) // another check names a missing one
	manifest := staticpod.ParseManifest(content)
	p.probes.Go(s.tokenKeys)
	p.probes.Go(s.kubelets)
	p.probes.Go(func() { s.extensions(manifest) })
	flags := manifest.Flags()
	if flags["authentication-token-webhook-config-file"] != "" {
		s.call(facts.FailedCall{Callee: facts.AuthenticationWebhook}, func() (reach.Failure, error) { return reach.Authentication(p.ctx, client) })
	}
	if flags["authorization-webhook-config-file"]+flags["authorization-config"] != "" {
		s.call(facts.FailedCall{Callee: facts.AuthorizationWebhook}, func() (reach.Failure, error) { return reach.Authorization(p.ctx, client) })
	}
}

func (p *paths) note(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.seen.Err = cmp.Or(p.seen.Err, err)
}

func (p *paths) update(master string, change func(*facts.Server)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	seen := p.seen.Servers[master]
	change(&seen)
	p.seen.Servers[master] = seen
}

func (s server) storage() {
	collections := []string{reach.Secrets}
	s.first.Do(func() { collections = reach.NeededAtStart })
	unreadable, err := reach.Storage(s.ctx, s.client, collections...)
	s.update(s.master, func(seen *facts.Server) { seen.Unreadable = unreadable })
	s.note(err)
}

func (s server) tokenKeys() {
	keys, err := reach.TokenKeys(s.ctx, s.client)
	s.update(s.master, func(seen *facts.Server) { seen.TokenKeys = keys })
	s.note(err)
}

// call makes a call in the background.
func (s server) call(to facts.FailedCall, try func() (reach.Failure, error)) {
	s.probes.Go(func() {
		failure, err := try()
		s.failed(to, failure)
		s.note(err)
	})
}

// failed notes a failure, if it is one. The masters that do not reach the same server share an entry.
func (s server) failed(to facts.FailedCall, failure reach.Failure) {
	if failure.Why == "" {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	all := s.seen.Failed
	i := slices.IndexFunc(all, func(f facts.FailedCall) bool { return f.Callee == to.Callee && f.Name == to.Name })
	if i < 0 {
		i, all = len(all), append(all, to)
	}
	if !all[i].Hangs {
		all[i].Failure = failure
	}
	all[i].From = slices.Compact(slices.Sorted(slices.Values(append(all[i].From, s.master))))
	s.seen.Failed = all
}

func (s server) extensions(manifest staticpod.Manifest) {
	e := s.paths.extensions(s.client)
	for _, name := range e.apis.Aggregated {
		s.call(facts.FailedCall{Callee: facts.AggregatedAPI, Name: name}, func() (reach.Failure, error) {
			return reach.AggregatedAPI(s.ctx, s.client, name)
		})
	}
	s.probes.Go(func() {
		failing, err := reach.Conversions(s.ctx, s.client, e.apis.Converted)
		for _, c := range failing {
			s.failed(facts.FailedCall{Callee: facts.ConversionWebhook, Name: c.Definition}, c.Failure)
		}
		s.note(err)
	})
	alive := slices.DeleteFunc(slices.Clone(e.webhooks), func(w admission.Webhook) bool { return w.Why != "" })
	s.webhooks(alive, manifest)
}

func callOf(w admission.Webhook) facts.FailedCall {
	return facts.FailedCall{Callee: facts.AdmissionWebhook, Name: w.Name + " (" + w.Kind + " " + w.Configuration + ")", Webhook: w}
}

// webhooks calls each one from the master, unless its API server takes another route. A webhook may answer that
// call and still hang on a review, so a dry run passes those that could take the controllers' leases away.
func (s server) webhooks(hooks []admission.Webhook, manifest staticpod.Manifest) {
	tunnelled := manifest.Flags()["egress-selector-config-file"] != ""
	byServer := map[admission.Server][]admission.Webhook{}
	for _, w := range hooks {
		if at, known := w.Server(); known && !tunnelled && (!w.ByURL() || !manifest.UsesProxy()) {
			byServer[at] = append(byServer[at], w)
		}
	}
	var calls sync.WaitGroup
	for at, served := range byServer {
		calls.Go(func() {
			failure, err := reach.Try(s.ctx, func(ctx context.Context) error { return at.Call(ctx, s.session.On(s.master)) })
			if failure.Reason == reach.NoTunnel {
				failure, err = reach.Failure{}, errors.New(s.master+": "+host.TunnelsForbidden)
			}
			for _, w := range served {
				s.failed(callOf(w), failure)
			}
			s.note(err)
		})
	}
	guards := slices.DeleteFunc(hooks, func(w admission.Webhook) bool { return !w.GuardsLeases() })
	hangs := len(guards) > 0 && s.renewalHangs()
	calls.Wait()
	if !hangs || slices.ContainsFunc(guards, s.hasFailed) {
		return
	}
	for _, w := range guards {
		call := callOf(w)
		call.Suspect = len(guards) > 1
		s.failed(call, reach.Failure{Why: "an update of a controller's lease hangs", Hangs: true})
	}
}

// renewalHangs is false if reading the lease hangs too, because that passes no webhook.
func (s server) renewalHangs() bool {
	var reading reach.Failure
	var read sync.WaitGroup
	read.Go(func() {
		reading, _ = reach.Try(s.ctx, func(ctx context.Context) error { // the dry run ends with the same error
			_, err := s.client.LeaseHolder(ctx, "kube-controller-manager")
			return err
		})
	})
	writing, err := reach.Try(s.ctx, func(ctx context.Context) error { return admission.TryRenewal(ctx, s.client) })
	read.Wait()
	s.note(err)
	return writing.Hangs && !reading.Hangs
}

func (s server) hasFailed(w admission.Webhook) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.seen.Failed, func(f facts.FailedCall) bool { return f.Name == callOf(w).Name && f.Hangs })
}

// kubeletsEach is how many kubelets one API server calls. In a larger cluster, each calls others.
const kubeletsEach = 8

// kubelets are those of the inventory's Nodes that are ready, and have reported a port.
func (s server) kubelets() {
	<-s.nodesKnown
	var names []string
	for _, n := range s.nodes {
		_, listed := s.session.Cluster.HostByName(n.Name)
		if listed && kube.NodeState(&n) == facts.NodeReady && n.Status.DaemonEndpoints.KubeletEndpoint.Port > 0 {
			names = append(names, n.Name)
		}
	}
	from := kubeletsEach * slices.Index(inventory.HostNames(s.session.Cluster.ControlPlanes()), s.master)
	for i := range min(kubeletsEach, len(names)) {
		name := names[(from+i)%len(names)]
		s.call(facts.FailedCall{Callee: facts.KubeletAPI, Name: name}, func() (reach.Failure, error) {
			if _, down := s.session.Host(name); down != nil { // a dead host must not cost a second timeout
				return reach.Failure{}, s.ctx.Err()
			}
			return reach.Kubelet(s.ctx, s.client, name)
		})
	}
}

// know takes what the round has learned from the API. It must be called once, even if none has answered.
func (p *paths) know(a apiState) {
	p.nodes = a.nodes
	close(p.nodesKnown)
	if a.client == nil || a.leaderErr != nil {
		return
	}
	for _, l := range a.leaders {
		p.probes.Go(func() {
			work, err := reach.Stalled(p.ctx, a.client, l)
			p.note(err)
			if work != "" {
				master, _ := p.session.MasterByHostname(p.ctx, l.Node)
				p.mu.Lock()
				defer p.mu.Unlock()
				p.seen.Stalls = append(p.seen.Stalls, facts.Stall{Component: l.Component, Master: master, Work: work})
			}
		})
	}
}

// wait returns all findings, once the hosts have been read. It looks into etcd only for a master whose keys have
// changed since its API server started, or if any API server cannot read a Secret.
func (p *paths) wait(ctx context.Context, st *facts.Cluster) facts.Paths {
	p.probes.Wait()
	rotates := len(st.Running) > 0 || st.Found.Has(gatekeeper.SecretsKey)
	fails := slices.ContainsFunc(slices.Collect(maps.Values(p.seen.Servers)), facts.Server.FailsOnSecrets)
	suspects := slices.DeleteFunc(slices.Clone(st.Hosts), func(h facts.Host) bool {
		_, answered := p.seen.Servers[h.Name]
		return rotates || !answered || h.Keys.File == "" || !h.Keys.Changed && !fails
	})
	parallel.Range(suspects, func(_ int, h facts.Host) {
		locked, err := h.Keys.FindLocked(ctx, p.session, h.Name)
		p.update(h.Name, func(seen *facts.Server) { seen.Locked, seen.Opens = locked, err == nil && len(locked.Keys) == 0 })
		if h.Keys.Changed { // otherwise the API server has named the first one
			p.note(err)
		}
	})
	slices.SortFunc(p.seen.Failed, func(a, b facts.FailedCall) int {
		return cmp.Or(cmp.Compare(a.Callee, b.Callee), cmp.Compare(a.Name, b.Name))
	})
	slices.SortFunc(p.seen.Stalls, func(a, b facts.Stall) int { return cmp.Compare(a.Component, b.Component) })
	return p.seen
}
