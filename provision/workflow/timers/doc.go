// Package timers installs the backup timer on the masters, and has the job that
// the timer runs there. Package schedule decides which master takes each backup.
// It also installs the timer that renews certificates, which runs the same program.
package timers
