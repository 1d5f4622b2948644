// Package format has the text helpers that all output shares: durations, indentation
// and JSON.
package format
