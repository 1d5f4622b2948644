// Package backupcmd has the backup verbs, and the backup flags that other verbs
// share.
package backupcmd
