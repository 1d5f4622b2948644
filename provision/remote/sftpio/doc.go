// Package sftpio transfers large files over SFTP and detects a server that has
// stopped answering.
package sftpio
