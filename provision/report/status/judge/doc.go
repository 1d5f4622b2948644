// Package judge derives problems and warnings from facts. It does no I/O.
package judge
