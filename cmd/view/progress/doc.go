// Package progress shows a run's events as plain lines, a live terminal view, JSON
// lines or an HTML timeline.
package progress
