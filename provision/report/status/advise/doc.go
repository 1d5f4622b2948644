// Package advise explains problems by their causes, and orders those so that their commands lead to PASS. It does no I/O.
package advise
