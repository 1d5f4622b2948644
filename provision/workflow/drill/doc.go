// Package drill is the workflow that injects failures into a running cluster, measures
// their effect on clients and pods, repairs them, and judges the results.
package drill
