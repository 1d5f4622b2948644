package session

// Operation records who runs which command. It must not contain secrets.
type Operation struct {
	Command         string // "ha-install apply prod.yaml"
	Operator        string // "ops@laptop"
	Version         string // of the program
	InventorySHA256 string
	ExitCode        func(error) int // of the program, for the journal; may be nil
}
