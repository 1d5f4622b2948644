package download

import (
	"sync"
	"time"
)

const reportEvery = 250 * time.Millisecond

// Progress adds up a client's File calls that missed the cache and have not failed.
// It is reported four times a second at most, and also for a note and when no file is left.
type Progress struct {
	Done, Total      int64 // bytes; Total grows as sizes become known
	Files, FilesDone int
	Left             time.Duration // 0 if unknown
	Note             string        // set for one event, such as a wait or a resumption
}

// share is one file's part of the totals.
type share struct{ done, total int64 }

type meter struct {
	report func(Progress)

	mu       sync.Mutex
	totals   Progress
	reported time.Time
	since    time.Time // when the client was last idle
	received int64     // bytes since then; resumed bytes would inflate the rate
}

func (m *meter) begin(size int64) *share {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.totals.Files == m.totals.FilesDone {
		m.since, m.received = time.Now(), 0
	}
	m.totals.Files++
	m.totals.Total += size
	return &share{total: size}
}

func (m *meter) advance(s *share, to share, received int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.received += int64(received)
	m.move(s, to)
}

func (m *meter) end(s *share, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if ok {
		m.totals.FilesDone++
		m.move(s, share{s.done, s.done})
	} else {
		m.totals.Files--
		m.move(s, share{})
	}
}

func (m *meter) note(text string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.emit(text)
}

// move replaces a share. The caller holds the lock.
func (m *meter) move(s *share, to share) {
	to.total = max(to.total, to.done)
	m.totals.Done += to.done - s.done
	m.totals.Total += to.total - s.total
	*s = to
	finished := m.totals.Files == m.totals.FilesDone
	if to.done > 0 && (finished || time.Since(m.reported) >= reportEvery) {
		m.emit("")
	}
}

// emit reports the totals. The caller holds the lock, which makes reports serial.
func (m *meter) emit(note string) {
	if m.report == nil {
		return
	}
	p := m.totals
	p.Note = note
	if elapsed := time.Since(m.since); m.received > 0 && elapsed >= time.Second {
		seconds := elapsed.Seconds() * float64(p.Total-p.Done) / float64(m.received)
		p.Left = time.Duration(min(seconds, 1e9)) * time.Second // more could overflow
	}
	m.reported = time.Now()
	m.report(p)
}
