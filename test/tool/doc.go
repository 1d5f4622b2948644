// Package tool is the folder for the programs that the Makefile runs to check the source, record suites and make a release.
package tool
