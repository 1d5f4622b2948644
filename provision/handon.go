package provision

import (
	"bytes"
	"context"
	"io"
	"strconv"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kube"
)

const (
	// readyBudget limits how long the scripts may take to find their API server process.
	readyBudget = 2 * time.Second
	// holdBudget limits how long the scripts may take to acknowledge a pause or resume.
	holdBudget = 150 * time.Millisecond
	// holdMost is when a paused API server resumes by itself: before a second balancer health
	// check could fail.
	holdMost = 500 * time.Millisecond
	// holdTries is the number of attempts to pause all API servers together.
	holdTries = 4
	// inFlight is the time allowed for writes sent just before the pause to reach the leader.
	inFlight = 20 * time.Millisecond
)

// holdScript pauses the API server that advertises $1 when it reads "hold ...". It resumes
// it on any other line, at end of input, or after $2 seconds. A detached watchdog gets
// each line first and enforces that timeout, even if we or the script die. The script
// prints "ready", then echoes each line after acting on it.
const holdScript = `set -u
` + kube.ProcessFunction + `api=$(processes kube-apiserver "--advertise-address=$1")
[ -n "$api" ] || exit 0
most=$2
set -- $api
exec 3>&1
{
	while read -r word; do
		echo "$word"
		case $word in
		hold*) kill -s STOP "$@" ;;
		*) kill -s CONT "$@" ;;
		esac
		echo "$word" >&3
	done
	kill -s CONT "$@"
} | setsid -f bash -c '
most=$1; shift
echo ready >&3
exec 3>&-
while read -r word; do
	case $word in hold*) read -r -t "$most" word || kill -s CONT "$@" ;; esac
done' bash "$most" "$@" >/dev/null 2>&1
`

// handOn moves etcd leadership to another member if ih is the leader.
func (s *Site) handOn(ctx context.Context, ih inventory.Host) error {
	m, there := s.members.Look(ctx, etcd.Options{ReadOnly: true}).Find(0, peerURL(ih))
	if !there || !m.Leader {
		return nil
	}
	return s.moveLeader(ctx, 0)
}

// moveLeader moves etcd leadership and pauses all API servers during the transfer. etcd
// drops proposals then ("raft proposal dropped"); those sent through a follower silently
// time out after 7 s. API servers do not retry, so clients would see errors. With the
// pause they see a delay of about 0.1 s.
//
// Pausing is best effort: an API server that is not paused in time may fail a write.
func (s *Site) moveLeader(ctx context.Context, to etcd.MemberID) error {
	ctx, cancel := context.WithTimeout(ctx, moveBudget)
	defer cancel()
	all := s.holders(ctx)
	defer all.release()
	return s.members.MoveLeader(ctx, to, func() func() { return all.hold(ctx) })
}

// holders are the running pause scripts, one per master.
type holders []*holder

// holder controls one running pause script.
type holder struct {
	lines chan string // the script's input
	said  chan string
	ended chan struct{}
}

// holders starts the pause script on each reachable master and waits up to readyBudget for them.
func (s *Site) holders(ctx context.Context) holders {
	var all holders
	for _, ih := range s.Cluster.ControlPlanes() {
		h, err := s.host(ih.Name)
		if err != nil {
			continue
		}
		reads, in := io.Pipe()
		one := &holder{lines: make(chan string, 2*holdTries), said: make(chan string, 2*holdTries+1), ended: make(chan struct{})}
		go func() {
			defer in.Close()
			for line := range one.lines {
				_, _ = io.WriteString(in, line+"\n")
			}
		}()
		go func() {
			defer close(one.ended)
			_, _ = h.Run(ctx, host.Command{
				Argv:  []string{"sh", "-c", holdScript, "sh", ih.IP().String(), strconv.FormatFloat(holdMost.Seconds(), 'f', -1, 64)},
				Stdin: reads, Stdout: &words{to: one.said},
			})
			reads.Close()
		}()
		all = append(all, one)
	}
	all.hear("ready", readyBudget)
	return all
}

// hold pauses all API servers and returns a function that resumes them. A late one could
// still be writing, so it then resumes all and retries. The last attempt proceeds without
// the late one.
func (all holders) hold(ctx context.Context) (goOn func()) {
	for try := 1; ; try++ {
		turn := strconv.Itoa(try)
		goOn = func() { all.tell("go on " + turn) }
		if all.tell("hold "+turn) || try == holdTries {
			break
		}
		goOn()
		if !pause(ctx, holdMost) { // let them serve the queued requests
			return func() {}
		}
	}
	pause(ctx, inFlight)
	return goOn
}

// tell sends a line to all scripts and reports whether they acknowledged it in time.
func (all holders) tell(line string) bool {
	for _, h := range all {
		h.lines <- line
	}
	return all.hear(line, holdBudget)
}

// hear reports whether every running script prints line within the timeout.
func (all holders) hear(line string, most time.Duration) bool {
	over := time.After(most)
	for _, h := range all {
		for heard := false; !heard; {
			select {
			case said := <-h.said:
				heard = said == line
			case <-h.ended:
				heard = true
			case <-over:
				return false
			}
		}
	}
	return true
}

// release ends the scripts, which resumes any paused API server.
func (all holders) release() {
	for _, h := range all {
		close(h.lines)
	}
	over := time.After(holdMost)
	for _, h := range all {
		select {
		case <-h.ended:
		case <-over:
			return
		}
	}
}

// words is a writer that sends each line to a channel, dropping it if the channel is full.
type words struct {
	mu   sync.Mutex
	rest []byte
	to   chan<- string
}

func (w *words) Write(p []byte) (int, error) {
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
