// Package remedy pairs the cause of a problem with the command that fixes it.
package remedy
