// Package members has the workflows that remove a host and replace a lost master.
// Each works with two named sessions: all hosts, and those that remain.
package members
