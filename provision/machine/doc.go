// Package machine is the folder for what knows one host: its files, packages, units and processes.
package machine
