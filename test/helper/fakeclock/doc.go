// Package fakeclock runs a test under a clock that skips every wait.
package fakeclock
