// Package step is the folder for the steps that several workflows share.
package step
