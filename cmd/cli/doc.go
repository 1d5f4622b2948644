// Package cli has what every verb needs: argument checks, inventory loading,
// connections, prompts, signals and local files.
//
// Its folder has what all verbs share, and cmd/verb has the verbs.
package cli
