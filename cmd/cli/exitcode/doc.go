// Package exitcode maps errors to exit codes and to advice for the operator.
package exitcode
