package controlplane

import (
	"bytes"
	"context"
	"io"
	"strconv"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

const (
	// pauserStartTimeout limits how long the scripts may take to find their API server process.
	pauserStartTimeout = 2 * time.Second
	// pauseAttempts is the number of attempts to pause all API servers together.
	pauseAttempts = 4
	// inFlightWait is the time allowed for writes sent just before the pause to reach the leader.
	inFlightWait = 20 * time.Millisecond
	// maxAcknowledgedRoundTrip leaves half of timing.MaxAPIPause to the transfer, even after the
	// latest acknowledgement.
	maxAcknowledgedRoundTrip = timing.MaxAPIPause/2 - timing.PauseAckTimeout - inFlightWait
)

var pauseAPIServerScript = shell.Script(scripts, "controlplane/pause_api_server.sh", shell.Values{
	"PROCESSES": kubehost.ProcessFunction,
})

// MoveLeadershipFrom moves etcd leadership to another member if ih is the leader.
func MoveLeadershipFrom(ctx context.Context, s *session.Session, ih inventory.Host) error {
	m, there := s.Etcd.Probe(ctx, etcd.Options{ReadOnly: true}).Find(0, layout.PeerURL(ih))
	if !there || !m.Leader {
		return nil
	}
	return MoveLeadershipTo(ctx, s, 0)
}

// MoveLeadershipTo moves etcd leadership and pauses all API servers during the transfer. etcd
// drops proposals then ("raft proposal dropped"); those sent through a follower silently
// time out after 7 s. API servers do not retry, so clients would see errors. With the
// pause they see a delay of about 0.1 s.
//
// Pausing is best effort: an API server that is not paused in time may fail a write.
func MoveLeadershipTo(ctx context.Context, s *session.Session, to quorum.MemberID) error {
	ctx, cancel := timing.WithTimeout(ctx, MoveLeaderTimeout, timing.SurveyTrips)
	defer cancel()
	all := startAPIPausers(ctx, s)
	defer all.release(ctx)
	return s.Etcd.MoveLeader(ctx, to, func() func() { return all.pause(ctx) })
}

// apiPausers are the running pause scripts, one per master.
type apiPausers []*apiPauser

// apiPauser controls one running pause script.
type apiPauser struct {
	lines chan string // the script's input
	acks  chan string
	ended chan struct{}
}

// startAPIPausers starts the pause script on each reachable master and waits up to
// pauserStartTimeout for them.
func startAPIPausers(ctx context.Context, s *session.Session) apiPausers {
	var all apiPausers
	for _, ih := range s.Cluster.ControlPlanes() {
		h, err := s.Host(ih.Name)
		if err != nil {
			continue
		}
		reads, in := io.Pipe()
		one := &apiPauser{lines: make(chan string, 2*pauseAttempts), acks: make(chan string, 2*pauseAttempts+1), ended: make(chan struct{})}
		go func() {
			defer in.Close()
			for line := range one.lines {
				_, _ = io.WriteString(in, line+"\n")
			}
		}()
		go func() {
			defer close(one.ended)
			_, _ = h.Run(ctx, host.Command{
				Argv: []string{
					"sh", "-c", pauseAPIServerScript, "sh", ih.IP().String(),
					strconv.FormatFloat(timing.MaxAPIPause.Seconds(), 'f', -1, 64),
				},
				Stdin: reads, Stdout: &lineChannelWriter{to: one.acks},
			})
			reads.Close()
		}()
		all = append(all, one)
	}
	all.awaitAck("ready", timing.LinkOf(ctx).Allow(pauserStartTimeout, timing.ReadTrips))
	return all
}

// pause pauses all API servers and returns a function that resumes them. A late one could
// still be writing, so it then resumes all and retries. The last attempt proceeds without
// the late one.
func (all apiPausers) pause(ctx context.Context) (resume func()) {
	link := timing.LinkOf(ctx)
	if link.RoundTrip() > maxAcknowledgedRoundTrip {
		return all.pauseFromAfar(ctx)
	}
	ackTimeout := link.Allow(timing.PauseAckTimeout, 1)
	for try := 1; ; try++ {
		attempt := strconv.Itoa(try)
		resume = func() { all.ask("go on "+attempt, ackTimeout) }
		if all.ask("hold "+attempt, ackTimeout) || try == pauseAttempts {
			break
		}
		resume()
		if !phase.Pause(ctx, timing.MaxAPIPause) { // let them serve the queued requests
			return func() {}
		}
	}
	phase.Pause(ctx, inFlightWait)
	return resume
}

// pauseFromAfar does not wait for acknowledgements: they would use up the pause. The request to
// etcd follows over the same line, so it arrives as long after the pause began as it was sent.
func (all apiPausers) pauseFromAfar(ctx context.Context) (resume func()) {
	all.send("hold")
	phase.Pause(ctx, timing.PauseAckTimeout+inFlightWait)
	return func() { all.send("go on") }
}

// ask sends a line to all scripts and reports whether they acknowledged it in time.
func (all apiPausers) ask(line string, most time.Duration) bool {
	all.send(line)
	return all.awaitAck(line, most)
}

func (all apiPausers) send(line string) {
	for _, h := range all {
		h.lines <- line
	}
}

// awaitAck reports whether every running script prints line within the timeout.
func (all apiPausers) awaitAck(line string, most time.Duration) bool {
	over := time.After(most)
	for _, h := range all {
		for acked := false; !acked; {
			select {
			case said := <-h.acks:
				acked = said == line
			case <-h.ended:
				acked = true
			case <-over:
				return false
			}
		}
	}
	return true
}

// release ends the scripts, which resumes any paused API server.
func (all apiPausers) release(ctx context.Context) {
	for _, h := range all {
		close(h.lines)
	}
	over := time.After(timing.LinkOf(ctx).Allow(timing.MaxAPIPause, timing.CallTrips))
	for _, h := range all {
		select {
		case <-h.ended:
		case <-over:
			return
		}
	}
}

// lineChannelWriter is a writer that sends each line to a channel, dropping it if the channel
// is full.
type lineChannelWriter struct {
	mu   sync.Mutex
	rest []byte
	to   chan<- string
}

func (w *lineChannelWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.rest = append(w.rest, p...)
	for {
		line, rest, whole := bytes.Cut(w.rest, []byte("\n"))
		if !whole {
			return len(p), nil
		}
		w.rest = rest
		select {
		case w.to <- string(line):
		default:
		}
	}
}

// MoveLeaderTimeout bounds one transfer of etcd leadership.
const MoveLeaderTimeout = 10 * time.Second
