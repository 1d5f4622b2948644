package boot

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
)

const (
	// patience is how long a component may be neither ready nor loading.
	patience = 3 * time.Minute
	poll     = 200 * time.Millisecond
	// loadStep is the least growth that counts as progress. An idle process also reads and grows a little.
	loadStep = 16 << 20
)

// await polls a component until it is ready, exits or stops loading.
func (d *drill) await(ctx context.Context, p *process, address, path string) error {
	client := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{TLSClientConfig: d.keys.client()}}
	defer client.CloseIdleConnections()
	ready := phase.Check{Name: "it to be ready", Every: poll, Run: func(ctx context.Context) error {
		select {
		case <-p.ended:
			return phase.Final(fmt.Errorf("it ended before it was ready: %w", p.err))
		default:
			return ask(ctx, client, "https://"+address+path)
		}
	}}
	var told int64
	database := d.databaseBytes()
	err := phase.Follow(ctx, patience, ready, func(context.Context) (phase.Measure, error) {
		proc := fmt.Sprint("/proc/", p.cmd.Process.Pid)
		read := procBytes(proc+"/io", "rchar") + procBytes(proc+"/io", "read_bytes")
		m := phase.Measure{What: p.name + " loads the backup", Done: loaded(procBytes(proc+"/status", "VmHWM"), read, database)}
		if m.Done > told {
			told = m.Done
			d.Tell(m.String())
		}
		return m, nil
	})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		return p.failed(err)
	}
	return nil
}

// loaded measures a start by the process's peak memory, or by what it has read if that is more. An API server
// that cannot decode a kind reads it again for ever, so reading counts only up to a few times the database.
func loaded(peakMemory, read, database int64) int64 {
	const passes = 4
	return max(peakMemory, min(read, passes*database)) / loadStep * loadStep
}

// procBytes returns a figure of a file in /proc, or 0.
func procBytes(file, name string) int64 {
	text, _ := os.ReadFile(file) // the process may have ended
	for line := range strings.Lines(string(text)) {
		figure, found := strings.CutPrefix(line, name+":")
		if !found {
			continue
		}
		figure, kilobytes := strings.CutSuffix(strings.TrimSpace(figure), " kB")
		n, _ := strconv.ParseInt(figure, 10, 64)
		if kilobytes {
			return n << 10
		}
		return n
	}
	return 0
}

func ask(ctx context.Context, c *http.Client, url string) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	answer, err := c.Do(r)
	if err != nil {
		return err
	}
	answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("%s says %s", url, answer.Status)
	}
	return nil
}
