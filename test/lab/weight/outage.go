package weight

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"k8s.io/client-go/rest"

	"github.com/ha-install/ha-install/test/fake/slowline"
)

// Outage is a time in which the endpoint answered no read.
type Outage struct {
	Lasted time.Duration
	// Crossed is the bytes on the operator's line, in both directions, from the start of the watch to the end of the outage.
	Crossed int64
}

const (
	readEvery   = 250 * time.Millisecond
	readTimeout = 2 * time.Second
	// returnPatience is how long the API may stay away after the work.
	returnPatience = 3 * time.Minute
)

// LongestOutage does some work and waits until the API answers. It returns the longest outage meanwhile, or zero if there was none.
// Its reads need etcd's quorum, and do not cross the line.
func LongestOutage(ctx context.Context, endpoint *rest.Config, line *slowline.Line, work func() error) (Outage, error) {
	login, err := rest.TLSConfigFor(endpoint)
	if err != nil {
		return Outage{}, err
	}
	client := &http.Client{Timeout: readTimeout, Transport: &http.Transport{TLSClientConfig: login, DisableKeepAlives: true}}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w := watch{line: line, before: crossed(line), answered: time.Now()}
	worked, ended := make(chan struct{}), make(chan error, 1)
	go func() { ended <- w.run(ctx, worked, func() error { return read(ctx, client, endpoint.Host) }) }()
	if err := work(); err != nil {
		return Outage{}, err
	}
	close(worked)
	defer time.AfterFunc(returnPatience, cancel).Stop()
	err = <-ended
	return w.longest, err
}

type watch struct {
	line     *slowline.Line
	before   int64
	answered time.Time // last
	away     bool
	longest  Outage
}

// run reads until a read succeeds that began after the work.
func (w *watch) run(ctx context.Context, worked <-chan struct{}, read func() error) error {
	tick := time.NewTicker(readEvery)
	defer tick.Stop()
	for {
		err := read()
		w.note(time.Now(), err == nil)
		if err == nil && worked == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the API has not returned: %w", errors.Join(ctx.Err(), err))
		case <-worked:
			worked = nil
		case <-tick.C:
		}
	}
}

func (w *watch) note(now time.Time, answered bool) {
	if !answered {
		w.away = true
		return
	}
	if lasted := now.Sub(w.answered); w.away && lasted > w.longest.Lasted {
		w.longest = Outage{Lasted: lasted, Crossed: crossed(w.line) - w.before}
	}
	w.answered, w.away = now, false
}

func crossed(line *slowline.Line) int64 {
	up, down := line.Bytes()
	return up + down
}

func read(ctx context.Context, client *http.Client, server string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, server+"/api/v1/namespaces/default", nil)
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return nil
}
