// Package report is the folder for the verbs that only read a cluster.
package report
