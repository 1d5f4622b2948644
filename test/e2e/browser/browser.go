// Package browser checks HTML reports in headless Chromium, without a network.
package browser

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"

	"github.com/ha-install/ha-install/test/helper/viewers"
)

// View holds the browser's settings.
type View struct {
	Width int  // of the window, in CSS pixels
	Dark  bool // prefers-color-scheme
}

// Bar is one step of the timeline, as it is drawn.
type Bar struct {
	Host, Phase, State string
	Seconds            float64
	Left, Width        float64 // CSS pixels, from the left end of its track
	Height             float64
}

// Phase is a row of the table of phases.
type Phase struct {
	Phase         string
	Runs, Changed int
	Seconds       float64
}

// Drilled is a row of the table of a drill.
type Drilled struct {
	Scenario, Verdict     string
	Gap, Moved, Recovered float64 // seconds
	Lost                  int
}

// Chart is the chart of one scenario of a drill, as it is drawn.
type Chart struct {
	Scenario      string
	Width, Height float64 // CSS pixels
	Points        []int   // of each line
	Failures      int     // red marks
	Marks         []string
	Outside       int // number of elements drawn outside the chart
}

// Seen is what the browser shows of a report.
type Seen struct {
	Title, Result, Background, Color string
	Changed, Unchanged               int
	Bars                             []Bar
	Track                            float64 // width of the tracks, CSS pixels
	Phases                           []Phase
	Gates, Failures                  int
	Drilled                          []Drilled
	Charts                           []Chart
	CutOff                           int // cells of a drill's table that only scrolling shows
	URLs                             []string
	PageWidth, WindowWidth           float64 // a page that is wider has to be scrolled sideways

	Requests   []string // other than for the page itself
	Complaints []string // errors and warnings of the console
}

// look collects what is drawn.
const look = `(() => {
	document.querySelectorAll("details").forEach((d) => d.open = true);
	const all = (q) => [...document.querySelectorAll(q)];
	const text = (q) => document.querySelector(q)?.textContent ?? "";
	const style = getComputedStyle(document.body);
	return {
		Title: document.title, Result: text("#result"), Background: style.backgroundColor, Color: style.color,
		Changed: Number(text("#changed")), Unchanged: Number(text("#unchanged")),
		Bars: all(".bar").map((b) => {
			const at = b.getBoundingClientRect(), track = b.parentElement.getBoundingClientRect();
			return {Host: b.closest(".lane").dataset.host, Phase: b.dataset.phase, State: b.classList[1], Seconds: Number(b.dataset.seconds),
				Left: at.left - track.left, Width: at.width, Height: at.height};
		}),
		Track: document.querySelector(".track")?.getBoundingClientRect().width ?? 0,
		Phases: all("#phases tbody tr").map((r) => ({Phase: r.dataset.phase, Runs: Number(r.dataset.runs), Changed: Number(r.dataset.changed), Seconds: Number(r.dataset.seconds)})),
		Drilled: all("#scenarios tbody tr").map((r) => ({Scenario: r.dataset.scenario, Verdict: r.dataset.verdict, Gap: Number(r.dataset.gap),
			Moved: Number(r.dataset.moved), Recovered: Number(r.dataset.recovered), Lost: Number(r.dataset.lost)})),
		Charts: all("svg.chart").map((s) => {
			const at = s.getBoundingClientRect();
			return {Scenario: s.closest("section").dataset.scenario, Width: at.width, Height: at.height,
				Points: [...s.querySelectorAll("polyline")].map((l) => l.points.numberOfItems), Failures: s.querySelectorAll(".fails").length,
				Marks: [...s.querySelectorAll(".mark")].map((m) => m.classList[1]),
				Outside: [...s.querySelectorAll("polyline, rect, line, text")].map((e) => e.getBoundingClientRect()).filter((e) =>
					e.left < at.left - 2 || e.right > at.right + 2 || e.top < at.top - 2 || e.bottom > at.bottom + 2).length};
		}),
		CutOff: all("#scenarios td").filter((c) => c.getBoundingClientRect().right > c.closest(".scroll").getBoundingClientRect().right + 1).length,
		URLs: all("#urls td:nth-child(2)").map((c) => c.textContent),
		Gates: all(".gate").length, Failures: all("#failures article").length,
		PageWidth: Math.max(document.documentElement.scrollWidth, document.body.scrollWidth), WindowWidth: document.documentElement.clientWidth,
	};
})()`

// Look opens a local file, expands all its sections, and returns the rendered
// content and a PNG screenshot.
func Look(ctx context.Context, file string, v View) (Seen, []byte, error) {
	file, err := filepath.Abs(file)
	if err != nil {
		return Seen{}, nil, err
	}
	request, err := json.Marshal(map[string]any{"File": file, "Script": look, "Width": v.Width, "Dark": v.Dark})
	if err != nil {
		return Seen{}, nil, err
	}
	cmd := viewers.Command(ctx, "chromium")
	var stderr bytes.Buffer
	cmd.Stdin, cmd.Stderr = bytes.NewReader(request), &stderr
	out, err := cmd.Output()
	if err != nil {
		return Seen{}, nil, fmt.Errorf("chromium: %w: %s", err, &stderr)
	}
	var page struct {
		Value                Seen
		Picture              []byte
		Requests, Complaints []string
	}
	err = json.Unmarshal(out, &page)
	page.Value.Requests, page.Value.Complaints = page.Requests, page.Complaints
	return page.Value, page.Picture, err
}
