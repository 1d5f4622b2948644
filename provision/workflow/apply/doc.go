// Package apply is the workflow that installs a cluster or adds hosts to it. Stages
// lists its steps.
package apply
