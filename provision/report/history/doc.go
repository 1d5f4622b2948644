// Package history reads past operations from the journals on the masters.
package history
