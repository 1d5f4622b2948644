// Package approval shows a workflow's plan, gets it confirmed, and runs it.
package approval
