// Package layout says where things are on a host: files, ports, and the arguments
// that identify a process.
package layout
