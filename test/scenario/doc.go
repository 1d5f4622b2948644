// Package scenario runs the workflows on the simulator. It builds the clusters that
// tests start from, and Workflow stops a run at every point and checks that the next
// run finishes.
package scenario
