// Package stopwatch bounds the time of work with real processes, which no fake clock can follow.
package stopwatch
