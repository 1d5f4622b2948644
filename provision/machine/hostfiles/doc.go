// Package hostfiles writes files on a host and tracks pending reloads. It copies files before
// it replaces them, and tells our balancer configuration from other people's.
package hostfiles
