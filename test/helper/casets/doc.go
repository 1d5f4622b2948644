// Package casets makes CA sets for tests, once and quickly.
package casets
