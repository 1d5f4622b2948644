// Package run is the folder for what makes up one run: its connections, lock, inputs, records and admission.
// No folder below this one knows a session.
package run
