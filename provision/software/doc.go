// Package software is the folder for what finds, downloads and verifies software.
package software
