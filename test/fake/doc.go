// Package fake is the folder for the stand-ins for hosts and services, and the checks that compare them with real ones.
package fake
