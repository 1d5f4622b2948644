package phase

import "context"

// The kinds of change in a plan.
const (
	ChangeFile        = "file"
	ChangePackage     = "package"
	ChangeBinary      = "binary"
	ChangeImage       = "image"
	ChangeSecret      = "secret"
	ChangeCertificate = "certificate"
	ChangeMembership  = "membership"
	ChangeStart       = "start"
	ChangeRestart     = "restart"
	ChangeReload      = "reload"
	ChangeRun         = "run"
	ChangeObject      = "object"
	ChangeClean       = "clean"
)

// Reasons why a plan hides a file's content.
const (
	WithheldSecret    = "secret"
	WithheldGenerated = "drawn by the run itself"
)

// Explains returns a Phase.Explain that always reports c.
func Explains(c Change) func(context.Context) ([]Change, error) {
	return func(context.Context) ([]Change, error) { return []Change{c}, nil }
}
