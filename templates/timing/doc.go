// Package timing holds the durations that must fit each other across packages, host
// scripts and configuration files. TestRules states how they relate. A duration that
// depends on no other stays with its code.
package timing
