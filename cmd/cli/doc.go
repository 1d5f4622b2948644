// Package cli has what every verb needs: argument checks, inventory loading,
// connections, prompts, signals and local files.
package cli
