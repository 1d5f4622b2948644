// Package base is the folder for what knows neither Kubernetes nor SSH.
package base
