// Package state reads and writes what ha-install keeps on a host: the ownership
// marker and the restore note. Both are stored formats, which every later release
// must open.
package state
