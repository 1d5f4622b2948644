// Package node has the steps for one host of any role: survey, software, files,
// secrets, joining as a worker, and reset. Kit holds what these steps are made from.
package node
