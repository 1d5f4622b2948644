// Package liveness looks for signs of life from a host that the operator has
// declared lost.
package liveness
