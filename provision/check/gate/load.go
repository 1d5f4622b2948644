package gate

import (
	"context"
	"embed"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
)

//go:embed *.sh
var scripts embed.FS

// loadScript prints how far a master's etcd and API server have come with their data. Its arguments
// identify the two processes.
var loadScript = shell.Script(scripts, "gate/load.sh", nil)

const (
	// smallAPIServer is more memory than an API server needs in an empty cluster.
	smallAPIServer = 512 << 20
	// loadStep is the least growth of a process that counts, since the memory of an idle one creeps too.
	loadStep = 16 << 20
)

// load is what loadScript prints, in bytes.
type load struct {
	etcd, api process
	// The files that etcd has open, or 0. It receives a snapshot into tmpNUMBER, and defragments into db.tmp.NUMBER.
	database, incoming, rewritten int64
}

// process is the zero value if it does not run.
type process struct{ memory, mapped, read int64 }

// loaded counts a file's pages once. etcd maps those that it finds in the page cache without a read.
func (p process) loaded() int64 { return (max(p.read, p.mapped) + p.memory) / loadStep * loadStep }

func parseLoad(out string) (load, error) {
	var l load
	for line := range strings.Lines(out) {
		fields := strings.Fields(line)
		if len(fields) < 3 {
			return l, fmt.Errorf("unexpected line %q", line)
		}
		bytes, err := strconv.ParseInt(fields[2], 10, 64)
		if err != nil {
			return l, fmt.Errorf("unexpected line %q", line)
		}
		p := &l.api
		if fields[0] == "etcd" {
			p = &l.etcd
		}
		switch kind, file := fields[1], strings.Join(fields[3:], " "); {
		case kind == "memory":
			p.memory = bytes
		case kind == "mapped":
			p.mapped = bytes
		case kind == "read":
			p.read = bytes
		case file == "db":
			l.database = bytes
		case strings.HasPrefix(file, "db.tmp"):
			l.rewritten = bytes
		case strings.HasPrefix(file, "tmp"):
			l.incoming = bytes
		}
	}
	return l, nil
}

// Loading returns a measure of what a master does with the data: its etcd fetches the database, defragments
// it or loads it, or its API server fills its caches. It is zero once both serve, and for the start of a
// small cluster. The function must not run twice at once.
func Loading(s *session.Session, ih inventory.Host) func(context.Context) (phase.Measure, error) {
	return (&loadWatch{s: s, ih: ih}).measure
}

type loadWatch struct {
	s  *session.Session
	ih inventory.Host
	// The size of the leader's database, and the part in use, once asked.
	size, inUse int64
	asked       bool
	read        int64     // by etcd, at the last measure
	etcdWorked  time.Time // when etcd was last seen at work
}

func (w *loadWatch) measure(ctx context.Context) (phase.Measure, error) {
	out, err := w.s.On(w.ih.Name).Query(ctx, "sh", "-c", loadScript, "ha-install-load", layout.EtcdArgument(w.ih), layout.APIArgument(w.ih))
	if err != nil {
		return phase.Measure{}, err
	}
	l, err := parseLoad(string(out))
	if err != nil {
		return phase.Measure{}, fmt.Errorf("%s: the progress of etcd: %w", w.ih.Name, err)
	}
	if m := w.ofEtcd(ctx, l); m.What != "" {
		w.etcdWorked = time.Now()
		return m, nil
	}
	// An API server exits while its etcd does not answer, and the kubelet then waits before the next start.
	if l.api == (process{}) && l.etcd != (process{}) && time.Since(w.etcdWorked) < longestBackOff {
		phase.Progressed(ctx)
	}
	if l.api.memory < smallAPIServer || apiReady(w.s, w.ih).Run(ctx) == nil {
		return phase.Measure{}, nil
	}
	return phase.Measure{What: "the API server of " + w.ih.Name + " fills its caches", Done: process{memory: l.api.memory}.loaded()}, nil
}

func (w *loadWatch) ofEtcd(ctx context.Context, l load) phase.Measure {
	member := "etcd on " + w.ih.Name
	reads := w.read > 0 && l.etcd.read >= w.read+loadStep
	if reads || w.read == 0 {
		w.read = max(l.etcd.read, 1)
	}
	switch {
	case l.incoming > 0:
		w.askSizes(ctx)
		return phase.Measure{What: member + " fetches the database", Done: l.incoming, Total: w.size}
	case l.rewritten > 0:
		if reads { // etcd writes only after every 10,000 keys, which may be gigabytes
			phase.Progressed(ctx)
		}
		w.askSizes(ctx)
		return phase.Measure{What: member + " defragments its database", Done: l.rewritten, Total: w.inUse}
	case l.database > etcd.SmallDatabase && etcdServes(w.s, w.ih).Run(ctx) != nil:
		return phase.Measure{What: member + " loads its database", Done: l.etcd.loaded(), Total: l.database}
	}
	return phase.Measure{}
}

// askSizes asks only once. The sizes serve the estimate alone, and an only member has nobody to tell them.
func (w *loadWatch) askSizes(ctx context.Context) {
	if w.asked {
		return
	}
	for _, m := range w.s.Etcd.Probe(ctx, etcd.Options{ReadOnly: true}).Members {
		if m.Leader {
			w.size, w.inUse = m.DBSize, m.DBInUse
		}
	}
	w.asked = ctx.Err() == nil
}

// laggards measures the members that a quorum gate waits for. An earlier run may have started them.
type laggards struct {
	s        *session.Session
	seen     atomic.Pointer[quorum.Verdict]
	measures map[string]func(context.Context) (phase.Measure, error) // by host
}

// measure returns the measure of the member that has come least far.
func (l *laggards) measure(ctx context.Context) (last phase.Measure, _ error) {
	v := l.seen.Load()
	if v == nil {
		return last, nil
	}
	if l.measures == nil {
		l.measures = map[string]func(context.Context) (phase.Measure, error){}
	}
	for _, member := range v.Members {
		ih, listed := l.s.Cluster.HostByName(member.Host)
		if !listed || member.Healthy || member.HostDown || ctx.Value(measuredKey{ih.Name}) != nil {
			continue
		}
		if l.measures[ih.Name] == nil {
			l.measures[ih.Name] = Loading(l.s, ih)
		}
		// A host that does not answer is the gate's to report.
		if m, err := l.measures[ih.Name](ctx); err == nil && m.What != "" && (last.What == "" || m.Done < last.Done) {
			last = m
		}
	}
	return last, nil
}

// measuredKey marks the context of a check whose master is measured already.
type measuredKey struct{ host string }

// whileLoading returns the check, whose wait goes on for as long as the master makes progress with its data.
func whileLoading(s *session.Session, ih inventory.Host, c phase.Check) phase.Check {
	if ih.Role != inventory.RoleControlPlane {
		return c
	}
	key, plain := measuredKey{ih.Name}, c.Run
	tracked := phase.Tracked(c, Loading(s, ih)).Run
	c.Run = func(ctx context.Context) error {
		if ctx.Value(key) != nil {
			return plain(ctx)
		}
		return tracked(context.WithValue(ctx, key, true))
	}
	return c
}
