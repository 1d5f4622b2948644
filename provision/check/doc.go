// Package check is the folder for what judges a cluster before or after a step. A check changes nothing.
package check
