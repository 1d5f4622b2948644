// Package provision has no code of its own. README.md maps its packages, and its
// tests span several workflows.
package provision
