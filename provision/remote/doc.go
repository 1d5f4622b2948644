// Package remote is the folder for what reaches a host: SSH, SFTP, and the interface that simulated hosts have too.
package remote
