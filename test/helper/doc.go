// Package helper is the folder for what tests share: sample clusters and files, goldens, clocks and scenarios.
package helper
