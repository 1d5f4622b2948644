// Package upgrade is the workflow that takes a running cluster to another version or
// other settings, one master at a time. apply runs its steps for the settings as a Rollout.
package upgrade
