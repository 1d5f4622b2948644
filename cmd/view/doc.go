// Package view is the folder for what shows results to people and to monitoring: tables, progress and metrics.
package view
