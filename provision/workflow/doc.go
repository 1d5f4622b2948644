// Package workflow is the folder for the verbs that change a cluster. Each package below it returns the list of steps of one verb,
// which a plan and a run share.
package workflow
